//! This node's member of one group, without the type of its state.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use synod::node::{CopySet, CopyState};
use synod::prelude::Machine;
use synod::services::Frozen;
use tokio::time::{Instant, sleep, timeout};

use crate::client::peers::{BACKOFF, Peers};
use crate::error::{BftCause, BftError};
use crate::member::claims::Claims;
use crate::member::status::{Accusation, GroupStatus, divergence};
use crate::member::survey::{Survey, ask_others};
use crate::messages::MemberHealth;
use crate::protocol::{
    BftCommand, BftRefusal, BftReply, BftStatus, Faulty, Genesis, Hash256, RequestVerdict,
};

/// After this time without a block, waiting requests are a problem.
const STALL: Duration = Duration::from_secs(10);
/// A greater lead of the group's time over the clock is a problem.
const LEAD_MAX: Duration = Duration::from_secs(60);

pub(crate) struct LocalMember {
    pub(crate) peers: Arc<Peers>,
    pub(super) genesis: Genesis,
    pub(super) claims: Claims,
    /// Set once the key may vote from this disk.
    pub(super) machine: OnceLock<Machine<Faulty>>,
    /// The first reason why the member does not run until the node restarts.
    pub(super) stopped: OnceLock<String>,
    pub(super) has_ended: AtomicBool,
    pub(super) survey: Mutex<Survey>,
    /// The executed height, and since when requests have waited at it.
    pub(super) progress: Mutex<(u64, Instant)>,
    /// The digest of the backup's part with which this founder began.
    pub(super) restored: OnceLock<Hash256>,
    pub(super) snapshot: Box<dyn Fn() -> Frozen + Send + Sync>,
}

impl LocalMember {
    pub(super) fn stop(&self, reason: String) {
        if self.stopped.set(format!("this node's member has stopped, because {reason}")).is_ok() {
            tracing::error!(node = %self.peers.system.name(), group = self.peers.name, "{}", self.obstacle().unwrap_or_default());
        }
    }

    /// Releases the member's tasks, because the node has ended.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
        let _ = self.stopped.set("the node has ended".to_owned());
    }

    /// Why the member does not run.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let waiting = || match (self.is_listed(), self.claims.waiting()) {
            (false, _) => {
                "this node's key is not listed yet: check that it is the right one, or let the members \
                           add it with `synod bft approve`"
                    .to_owned()
            }
            (true, Some(reason)) => reason,
            (true, None) => {
                "this node's member waits for a majority of the cluster's voters, to learn whether \
                             the group is restored from a backup"
                    .to_owned()
            }
        };
        self.stopped.get().cloned().or_else(|| self.machine.get().is_none().then(waiting))
    }

    pub(crate) fn is_listed(&self) -> bool {
        self.peers.committee().member(&self.claims.own.key).is_some()
    }

    pub(super) async fn command(&self, command: BftCommand) -> Result<BftReply, BftError> {
        let stopped = |otherwise: String| BftCause::Stopped(self.obstacle().unwrap_or(otherwise));
        let machine = self.machine.get().ok_or_else(|| stopped(String::new()).not_executed())?;
        let reply = machine.command(command).await;
        reply.map_err(|error| BftError { cause: stopped(error.to_string()), outcome: error.outcome() })
    }

    /// The machine's status. Also notes its committee and progress.
    pub(super) async fn observe(&self) -> Option<BftStatus> {
        let Ok(BftReply::Status(status)) = self.command(BftCommand::Status).await else { return None };
        self.peers.adopt(&status.committee);
        let mut progress = self.progress.lock();
        if status.pending == 0 || status.executed != progress.0 {
            *progress = (status.executed, Instant::now());
        }
        Some(*status)
    }

    pub(super) async fn health(&self) -> MemberHealth {
        let voter = self.observe().await.filter(|it| it.is_voter && self.stopped.get().is_none());
        MemberHealth {
            voting_key: voter.as_ref().map(|_| self.claims.own.key),
            executed: voter.map_or(0, |it| it.executed),
            wall_ms: self.peers.system.env().clock.wall().as_millis() as u64,
        }
    }

    /// Asks the other members for their state. A member that has stopped also learns of its removal here.
    pub(super) async fn survey_others(&self) {
        if self.stopped.get().is_some() {
            self.peers.refresh().await;
        }
        let committee = self.peers.committee();
        let answers = ask_others(&self.peers, &committee).await;
        let executed = self.progress.lock().0;
        self.survey.lock().note(&committee, &answers, executed);
    }

    /// Whether it has once reached the other members since its start, or need not.
    pub(crate) fn has_caught_up(&self) -> bool {
        let executed = self.progress.lock().0;
        !self.is_listed() || self.survey.lock().has_caught_up(executed)
    }

    pub(crate) fn clock_problem(&self) -> Option<String> {
        self.survey.lock().own_clock(&self.peers.committee()).filter(|_| self.is_listed())
    }

    pub(crate) async fn facts(&self, service: &str) -> CopySet {
        let (status, committee) = (self.own_status().await, self.peers.committee());
        let mut set = CopySet::new(service, format!("the Byzantine group {}", status.name));
        set.epoch = (self.genesis.incarnation, status.epoch);
        set.add_quorum(status.members.keys(), committee.quorum());
        set.recovery_advice =
            Some("If the members are lost for good, restore the group from a backup.".to_owned());
        let has_failed = self.stopped.get().is_some() || !self.is_listed() || self.clock_problem().is_some();
        let is_behind = !status.votes || !self.has_caught_up() || self.survey.lock().lags(status.executed);
        set.own = status.members.contains_key(self.peers.system.name().as_str()).then_some(
            match (has_failed, is_behind) {
                (true, _) => CopyState::Failed,
                (false, true) => CopyState::Behind,
                (false, false) => CopyState::Current,
            },
        );
        let caught = self.evidence().await.unwrap_or_default().into_iter().filter_map(|it| it.member);
        set.others.extend(caught.map(|member| (member, CopyState::Failed)));
        set
    }

    pub(crate) async fn status(&self) -> GroupStatus {
        let mut status = self.own_status().await;
        status.problems.extend(self.clock_problem());
        let survey = self.survey.lock();
        if status.votes && survey.lags(status.executed) {
            status.problems.push("this node's member lags behind the others".to_owned());
        }
        status.problems.extend(survey.of_others(&self.peers.committee()));
        status
    }

    /// The status without the problems that the survey finds.
    pub(crate) async fn own_status(&self) -> GroupStatus {
        let (observed, evidence) = (self.observe().await, self.evidence().await.unwrap_or_default());
        let committee = self.peers.committee();
        let mut status =
            GroupStatus::new(&self.peers.name, self.claims.own.key, &committee, observed.as_ref());
        status.restored_from = self.restored.get().map(ToString::to_string);
        status.evidence = evidence.len();
        status.problems.extend(self.obstacle());
        if (observed.is_some() || self.stopped.get().is_some())
            && !self.is_listed()
            && status.members.contains_key(self.peers.system.name().as_str())
        {
            let text = "the group now lists another key for this node: start the node with that key";
            status.problems.push(text.to_owned());
        }
        status.problems.extend(status.diverged.map(divergence));
        let of_members = evidence.iter().filter(|accusation| accusation.member.is_some());
        status
            .problems
            .extend(of_members.map(|it| format!("{it}: see `synod bft evidence`, and replace that member")));
        let time = Duration::from_nanos(observed.map_or(0, |it| it.time.0));
        let lead = time.saturating_sub(self.peers.system.env().clock.wall());
        if lead > LEAD_MAX && self.clock_problem().is_none() {
            status.problems.push("the group's time stands still at a later date, which the clocks of a quorum once showed: wait for it, or restore the group".to_owned());
        }
        if status.pending > 0 && self.progress.lock().1.elapsed() > STALL {
            let (quorum, members) = (committee.quorum(), committee.members().len());
            status.problems.push(format!(
                "requests wait and no block is executed: {quorum} of the {members} members must run, with clocks within 5 s"
            ));
        }
        status
    }

    pub(crate) async fn evidence(&self) -> Result<Vec<Accusation>, BftError> {
        let BftReply::Evidence(proofs) = self.command(BftCommand::Evidence).await? else {
            return Err(BftCause::Unsupported.not_executed());
        };
        let committee = self.peers.committee();
        Ok(proofs.into_iter().map(|proof| Accusation::new(&self.peers.name, &committee, proof)).collect())
    }

    /// Waits until this member has executed everything that was acknowledged before.
    pub(super) async fn catch_up(&self, deadline: Duration) -> Option<()> {
        let mut pauses = BACKOFF.pauses(self.peers.system.env().seed);
        let executed = async {
            loop {
                match self.command(BftCommand::Barrier).await.ok()? {
                    BftReply::Signed(reply) if reply.verdict != RequestVerdict::Expired => return Some(()),
                    BftReply::Signed(_) | BftReply::Refused(BftRefusal::Busy) => sleep(pauses.take()).await,
                    _ => return None,
                }
            }
        };
        timeout(deadline, executed).await.ok()?
    }
}
