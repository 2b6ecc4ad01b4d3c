//! Marks the members that are much slower than their peers, so that they stop leading.
//!
//! A mark moves no replica and no vote, so no guarantee depends on it.

use std::time::Duration;

use crate::repair::delays::{Delays, SLOW_FACTOR, SlowCause};
use crate::types::{NodeId, Timestamp};
use crate::vec_map::VecMap;

/// How long a member has to be slow without a break.
const MARK_AFTER: Duration = Duration::from_secs(10);
/// How long a first mark outlasts the last bad sample. The time doubles with each further mark.
const FIRST_HOLD: Duration = Duration::from_secs(60);
const DOUBLINGS_MAX: u32 = 5;
/// After this time without a bad sample, earlier marks no longer count.
const FORGET_AFTER: Duration = Duration::from_secs(3_600);
/// A member that turns slow within this time after another one's mark may have got that one's load.
const SUCCESSION_TIME: Duration = Duration::from_secs(20);
/// How long the marks of a cause then stay as they are.
const FREEZE_TIME: Duration = Duration::from_secs(600);
/// After a longer time between two observations, it is unknown whether a member was slow all along.
const OBSERVATION_GAP_MAX: Duration = Duration::from_secs(5);

/// The marked members, each with its cause.
pub type SlowMarks = VecMap<NodeId, SlowCause>;

/// The recent past of the members that were slow. Each voter keeps one, so a new leader of the first map goes on at once.
#[derive(Debug, Default)]
pub struct SlowNodes {
    observed: Timestamp,
    histories: VecMap<NodeId, SlowHistory>,
    /// A cause that follows the load, and until when its marks stay as they are.
    frozen: Option<(SlowCause, Timestamp)>,
}

#[derive(Debug, Default)]
struct SlowHistory {
    /// Why the member is slow now, and since when.
    slow: Option<(SlowCause, Timestamp)>,
    last_bad: Timestamp,
    marked_at: Option<Timestamp>,
    mark_count: u32,
}

impl SlowNodes {
    /// Takes the delays of the running members and the marks in force, about once a second. Gives the marks that should be in force.
    pub fn observe(
        &mut self,
        now: Timestamp,
        samples: &VecMap<NodeId, Delays>,
        voters: &[NodeId],
        in_force: &SlowMarks,
    ) -> SlowMarks {
        let outliers = outliers(samples, voters);
        self.record(now, &outliers, in_force);
        self.frozen.take_if(|(_, until)| now >= *until);
        if self.frozen.is_none() {
            self.frozen = self.cause_that_follows_load(now, in_force).map(|it| (it, now.after(FREEZE_TIME)));
        }
        let is_frozen = |cause: SlowCause| self.frozen.is_some_and(|(frozen, _)| frozen == cause);

        let mut marks = SlowMarks::new();
        for (node, history) in &self.histories {
            let Some(&cause) = in_force.get(node) else { continue };
            if is_frozen(cause) || now.since(history.last_bad) < history.hold_time() {
                marks.insert(*node, cause);
            }
        }
        let is_minority = |slow: &SlowMarks, node: &NodeId| {
            let slow_voters = voters.iter().filter(|it| slow.contains_key(it)).count();
            2 * slow.len() < samples.len() || voters.contains(node) && 2 * slow_voters < voters.len()
        };
        for (node, history) in &self.histories {
            let Some((cause, _)) = history.lasting(now) else { continue };
            let keeps_cause =
                marks.get(node).zip(samples.get(node)).is_some_and(|(it, own)| own.of(*it) > it.floor());
            if keeps_cause || is_frozen(cause) || !is_minority(&outliers, node) {
                continue;
            }
            marks.insert(*node, cause);
            if !is_minority(&marks, node) {
                // A member that has recovered is the better leader.
                marks.retain(|marked, _| outliers.contains_key(marked));
            }
        }
        marks
    }

    fn record(&mut self, now: Timestamp, outliers: &SlowMarks, in_force: &SlowMarks) {
        let is_continuous = now.since(self.observed) <= OBSERVATION_GAP_MAX;
        self.observed = now;
        self.histories.retain(|_, history| now.since(history.last_bad) < FORGET_AFTER);
        for node in outliers.keys().chain(in_force.keys()) {
            self.histories.entry(*node, || SlowHistory { last_bad: now, ..SlowHistory::default() });
        }
        for (node, history) in &mut self.histories {
            let since = history.slow.filter(|_| is_continuous).map_or(now, |(_, since)| since);
            history.slow = outliers.get(node).map(|cause| (*cause, since));
            if history.slow.is_some() {
                history.last_bad = now;
            }
            if !in_force.contains_key(node) {
                history.marked_at = None;
            } else if history.marked_at.is_none() {
                history.marked_at = Some(now);
                history.mark_count += 1;
            }
        }
    }

    /// The cause for which a member turned slow just after another one was marked, which has recovered since.
    ///
    /// A quota throttles the processor of any leader. For links and disks that is rare, so the successor has to be slow a second time.
    fn cause_that_follows_load(&self, now: Timestamp, in_force: &SlowMarks) -> Option<SlowCause> {
        self.histories.values().filter(|it| it.marked_at.is_none()).find_map(|successor| {
            let (cause, since) = successor.lasting(now)?;
            let is_predecessor = |(node, history): (&NodeId, &SlowHistory)| {
                let is_just_before = |at: Timestamp| at <= since && since.since(at) <= SUCCESSION_TIME;
                in_force.get(node) == Some(&cause)
                    && history.slow.is_none()
                    && history.marked_at.is_some_and(is_just_before)
            };
            let is_likely = cause == SlowCause::Processor || successor.mark_count > 0;
            let is_new = now.since(since) < FREEZE_TIME;
            (is_likely && is_new && self.histories.iter().any(is_predecessor)).then_some(cause)
        })
    }
}

impl SlowHistory {
    fn lasting(&self, now: Timestamp) -> Option<(SlowCause, Timestamp)> {
        self.slow.filter(|(_, since)| now.since(*since) >= MARK_AFTER)
    }

    fn hold_time(&self) -> Duration {
        FIRST_HOLD * (1 << self.mark_count.saturating_sub(1).min(DOUBLINGS_MAX))
    }
}

/// The members that are above a floor, and much worse than the best voter. An only voter is compared with all members.
fn outliers(samples: &VecMap<NodeId, Delays>, voters: &[NodeId]) -> SlowMarks {
    let outlier = |(node, own): (&NodeId, &Delays)| {
        let peers = samples.iter().filter(|(peer, _)| voters.contains(peer) || voters == [*node]);
        let is_much_worse = |cause: &SlowCause| {
            peers.clone().any(|(_, peer)| own.of(*cause) > peer.of(*cause).saturating_mul(SLOW_FACTOR))
        };
        Some((*node, own.above_floor().find(is_much_worse)?))
    };
    samples.iter().filter_map(outlier).collect()
}
