//! Asks the other members whether they vote, how far they are and what their clocks show.
//!
//! A liar can answer anything about itself. So only f + 1 answers count against this node.

use std::time::Duration;

use futures_util::future::join_all;
use synod::protocols::vec_map::VecMap;
use synod::wire::Form;
use tokio::time::Instant;

use crate::client::peers::{Peers, highest_honest};
use crate::messages::{MemberRequest, MemberResponse};
use crate::operation::pack_own;
use crate::protocol::{Committee, CommitteeMember, PublicKey};

const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum difference between two clocks. At 5 s, the members refuse each other's blocks.
const OFFSET_MAX: Duration = Duration::from_secs(4);
/// How long a member may be silent or behind before that is reported.
const GRACE: Duration = Duration::from_secs(3);

/// The answer of one other member.
pub(super) struct SurveyAnswer {
    key: PublicKey,
    fault: Option<MemberFault>,
    executed: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum MemberFault {
    Silent,
    NoVote,
    /// Its clock differs from this node's by so many seconds.
    Clock(u64),
}

/// What the answers so far show.
#[derive(Default)]
pub(super) struct Survey {
    /// With the time of the first in a row.
    faults: VecMap<PublicKey, (MemberFault, Instant)>,
    /// A height that this member has to reach, and when an honest one reported it.
    target: Option<(u64, Instant)>,
    /// Whether it has reached a target since its start.
    has_caught_up: bool,
}

impl Survey {
    /// `executed` is this member's height.
    pub(super) fn note(&mut self, committee: &Committee, answers: &[SurveyAnswer], executed: u64) {
        let since = |key| self.faults.get(key).map_or_else(Instant::now, |(_, since)| *since);
        self.faults = answers.iter().filter_map(|it| Some((it.key, (it.fault?, since(&it.key))))).collect();
        let heights: Vec<u64> = answers.iter().filter_map(|it| it.executed).collect();
        // Without a quorum anywhere, it does not wait for ever.
        let is_complete = heights.len() + 1 >= committee.quorum()
            || self.faults.values().all(|(_, since)| since.elapsed() >= GRACE);
        self.has_caught_up = self.has_caught_up(executed);
        if is_complete && self.target.is_none_or(|(height, _)| executed >= height) {
            self.target = Some((highest_honest(heights, committee), Instant::now()));
        }
    }

    pub(super) fn has_caught_up(&self, executed: u64) -> bool {
        self.has_caught_up || self.target.is_some_and(|(height, _)| executed >= height)
    }

    pub(super) fn lags(&self, executed: u64) -> bool {
        self.target.is_some_and(|(height, since)| executed < height && since.elapsed() >= GRACE)
    }

    /// The problem of this node's clock, if it differs from that of an honest member and of f others.
    pub(super) fn own_clock(&self, committee: &Committee) -> Option<String> {
        let offsets = self.faults.values().filter_map(|(fault, _)| match fault {
            MemberFault::Clock(seconds) => Some(*seconds),
            MemberFault::Silent | MemberFault::NoVote => None,
        });
        let seconds = highest_honest(offsets.collect(), committee);
        (seconds > 0).then(|| format!("this node's clock differs from the other members' by {seconds} s, and it votes only within 5 s: set it right"))
    }

    /// A sentence for each other member that does not count.
    pub(super) fn of_others(&self, committee: &Committee) -> Vec<String> {
        let is_own_clock = self.own_clock(committee).is_some();
        let describe = |CommitteeMember { name, key, .. }: &CommitteeMember| match self.faults.get(key)? {
            (MemberFault::Clock(_), _) if is_own_clock => None,
            (MemberFault::Clock(seconds), _) => {
                Some(format!("the clock of {name} differs by {seconds} s: set it right"))
            }
            (_, since) if since.elapsed() < GRACE => None,
            (MemberFault::Silent, _) => Some(format!("{name} does not answer: start or replace that member")),
            (MemberFault::NoVote, _) => {
                Some(format!("{name} does not vote with its listed key: see `synod bft status` at that node"))
            }
        };
        committee.members().iter().filter_map(describe).collect()
    }
}

pub(super) async fn ask_others(peers: &Peers, committee: &Committee) -> Vec<SurveyAnswer> {
    let others = committee.members().iter().filter(|it| it.name != peers.system.name().as_str());
    join_all(others.map(|member| ask(peers, member))).await
}

async fn ask(peers: &Peers, member: &CommitteeMember) -> SurveyAnswer {
    let (key, clock) = (member.key, &peers.system.env().clock);
    let ask = async |request: MemberRequest| {
        peers.ask(&member.name, &pack_own(&request, Form::Named), ASK_TIMEOUT).await
    };
    let before = clock.wall();
    let (fault, executed) = match ask(MemberRequest::Health).await {
        Some(MemberResponse::Health(health)) if health.voting_key == Some(key) => {
            let theirs = Duration::from_millis(health.wall_ms);
            let offset = theirs.saturating_sub(clock.wall()).max(before.saturating_sub(theirs));
            (
                (offset > OFFSET_MAX).then_some(MemberFault::Clock(offset.as_secs_f64().round() as u64)),
                Some(health.executed),
            )
        }
        Some(_) => (Some(MemberFault::NoVote), None),
        None => (Some(MemberFault::Silent), None),
    };
    SurveyAnswer { key, fault, executed }
}
