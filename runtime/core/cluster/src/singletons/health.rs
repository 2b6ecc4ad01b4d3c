//! Judges whether a singleton or a scheduled job works on this node.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::Scope;
use tokio::time::Instant;

use crate::monitors::work_monitor::{STALL_TIME, StallTimer, WatchedWork, WorkMonitor};
use crate::node::Node;
use crate::service_error::ServiceError;
use crate::singletons::failures::SingletonMeters;

/// Work keeps failing after so many failures in a row, if they span [`FAILING_TIME`].
const FAILURES_MIN: u32 = 3;
const FAILING_TIME: Duration = Duration::from_secs(20);
/// Failures count for this long after the next instance could begin. This node does not learn of a success on another one.
const FAILURES_KEPT: Duration = Duration::from_secs(60);

/// The health of one singleton or job.
pub(crate) struct SingletonHealth {
    /// `job` or `singleton`.
    noun: &'static str,
    pub(super) name: String,
    pub(super) meters: SingletonMeters,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    streak: Option<FailureStreak>,
    /// When the job becomes overdue.
    deadline: Option<Instant>,
    /// The running instance, if it is an actor.
    actor: Option<(Scope, StallTimer)>,
}

/// Failures in a row.
struct FailureStreak {
    count: u32,
    first: Instant,
    last: Instant,
    /// `None` while only a success ends it.
    expires: Option<Instant>,
}

impl SingletonHealth {
    /// Takes the name on this node.
    pub(crate) fn register(node: &Node, noun: &'static str, name: &str) -> Result<Arc<Self>, ServiceError> {
        let meters = SingletonMeters::of(node, name);
        let health = Arc::new(Self { noun, name: name.to_owned(), meters, state: Mutex::default() });
        if WorkMonitor::of(node).watch("singletons", name, health.clone()) {
            return Ok(health);
        }
        Err(ServiceError::Settings(format!(
            "two jobs or singletons have the name {name:?}, and only one would run: give each its own name"
        )))
    }

    pub(super) fn note_failure(&self) {
        self.meters.failures.inc();
        self.state.lock().add_failure(Instant::now());
    }

    pub(super) fn note_success(&self) {
        self.state.lock().streak = None;
    }

    /// This node owns the schedule, so its recent failures count until a run succeeds.
    pub(super) fn note_schedule(&self) {
        if let Some(streak) = self.state.lock().current_streak(Instant::now()) {
            streak.expires = None;
        }
    }

    /// The job is overdue unless this is called again within `time`.
    pub(super) fn expect_within(&self, time: Duration) {
        self.state.lock().deadline = Instant::now().checked_add(time);
    }

    pub(super) fn note_actor(&self, scope: Scope) {
        self.state.lock().actor = Some((scope, StallTimer::default()));
    }

    /// The instance has ended, and this node competes again after `pause`.
    pub(super) fn note_end(&self, pause: Duration) {
        self.state.lock().end_instance(Instant::now() + pause);
    }
}

impl WatchedWork for SingletonHealth {
    fn problem(&self, now: Instant) -> Option<String> {
        let mut state = self.state.lock();
        let what = if state.keeps_failing(now) {
            "keeps failing: see the node's log"
        } else if state.deadline.is_some_and(|deadline| now >= deadline) {
            "is overdue: see the node's log, and give a run that can hang a timeout. \
             If a run takes over an hour, set `Schedule::overdue_after`"
        } else if state.is_actor_stalled(now) {
            "has taken no message for a minute, although some wait: give a handler that can hang a timeout"
        } else {
            return None;
        };
        Some(format!("the {} {} {what}", self.noun, self.name))
    }
}

impl State {
    fn add_failure(&mut self, now: Instant) {
        let (count, first) = self.current_streak(now).map_or((0, now), |streak| (streak.count, streak.first));
        self.streak = Some(FailureStreak { count: count.saturating_add(1), first, last: now, expires: None });
    }

    fn end_instance(&mut self, next_start: Instant) {
        self.deadline = None;
        self.actor = None;
        if let Some(streak) = &mut self.streak {
            streak.expires.get_or_insert(next_start + FAILURES_KEPT);
        }
    }

    fn current_streak(&mut self, now: Instant) -> Option<&mut FailureStreak> {
        self.streak.as_mut().filter(|streak| streak.expires.is_none_or(|expires| now < expires))
    }

    fn keeps_failing(&mut self, now: Instant) -> bool {
        self.current_streak(now)
            .is_some_and(|it| it.count >= FAILURES_MIN && it.last - it.first >= FAILING_TIME)
    }

    fn is_actor_stalled(&mut self, now: Instant) -> bool {
        let Some((Scope { mailbox, .. }, timer)) = &mut self.actor else { return false };
        let taken = (!mailbox.is_idle()).then(|| mailbox.advances().into());
        timer.observe(taken, now) >= STALL_TIME && mailbox.queued() > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_failures_count_and_they_expire_after_the_instance() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut state = State::default();
        for (second, is_failing) in [(0, false), (1, false), (3, false), (25, true)] {
            state.add_failure(at(second));
            assert_eq!(state.keeps_failing(at(second)), is_failing, "at {second}");
        }
        assert!(state.keeps_failing(at(1000)));
        state.end_instance(at(1000));
        state.end_instance(at(1050));
        assert_eq!([1059, 1060].map(|second| state.keeps_failing(at(second))), [true, false]);
        state.add_failure(at(1061));
        assert!(!state.keeps_failing(at(1061)));
    }
}
