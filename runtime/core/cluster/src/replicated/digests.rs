//! One replica's record of the latest comparison of states, and the limits on the time that comparisons take.
//!
//! It does no I/O. The replica tells it of [control entries](super::control_entry), and a task hashes the copies that it keeps.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::env::Clock;
use synod_protocols::{LogIndex, Timestamp};

use crate::driver::Frozen;
use crate::replicated::control_entry::LeaderDigest;
use crate::replicated::program_checks::Suspension;
use crate::replicated::state_encoding::StateEncoding;

/// Minimum time between two checks.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// A leader pauses this many times as long as its last check took, so checks take at most 1 % of one processor.
const PAUSE_FACTOR: u32 = 100;
/// A replay meets checks much faster than they were written. A replica skips those that would let copying take over 2 % of its time.
const COPY_FACTOR: u32 = 50;
/// The first second of copying is free, so that the replay of a small state reaches its last check.
const COPY_CREDIT: Duration = Duration::from_secs(COPY_FACTOR as u64);
/// Copying holds up Raft's thread. After so many copies in a row that could have caused an election, a replica makes no more.
const SLOW_COPIES_MAX: u8 = 3;

pub(crate) struct Digests {
    pub(crate) encoding: StateEncoding,
    /// Set when a replica asks this leader for a check.
    pub(crate) is_requested: AtomicBool,
    /// Set while this leader logs its state for the others. It refuses commands meanwhile.
    pub(crate) is_adopting: AtomicBool,
    service: Arc<str>,
    clock: Arc<dyn Clock>,
    /// A copy that takes longer is slow.
    copy_time_max: Duration,
    state: Mutex<State>,
}

/// The latest check at which this replica had another state than the leader.
#[derive(Clone)]
pub(crate) struct StateMismatch {
    pub(crate) index: LogIndex,
    pub(crate) leader: String,
}

/// The state at a check, before it is hashed.
pub(crate) struct StateCopy {
    pub(crate) index: LogIndex,
    pub(crate) state: Frozen,
    /// How long the copying took.
    pub(crate) cost: Duration,
}

/// The result of comparing the state that a replica has computed at its start.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ReplayResult {
    #[default]
    Pending,
    /// Also if the log had no check.
    Equal,
    Differs,
}

#[derive(Default)]
struct State {
    replay: ReplayResult,
    check: Option<PendingCheck>,
    /// It stays if the states become equal by chance, because callers may have had wrong replies.
    mismatch: Option<StateMismatch>,
    /// False after a start, a snapshot or a skipped check: the log may hold no further check for the present state.
    expects_check: bool,
    /// When the time spent on copies is within its share again.
    copies_paid_at: Timestamp,
    next_check_at: Timestamp,
    slow_copies: u8,
}

struct PendingCheck {
    index: LogIndex,
    copy: Option<StateCopy>,
    own: Option<u64>,
    leader: Option<LeaderDigest>,
}

impl Digests {
    pub(crate) fn new(
        service: Arc<str>,
        encoding: StateEncoding,
        clock: Arc<dyn Clock>,
        election_timeout: Duration,
    ) -> Self {
        Self {
            encoding,
            is_requested: AtomicBool::new(false),
            is_adopting: AtomicBool::new(false),
            service,
            clock,
            copy_time_max: election_timeout / 2,
            state: Mutex::default(),
        }
    }

    /// The replica has reached a `Check`. It replaces an earlier one that is still open.
    pub(crate) fn begin_check(&self, index: LogIndex, copy: &dyn Fn() -> Frozen) {
        let begun = self.clock.now();
        if !self.state.lock().may_copy(begun) {
            return self.miss_check();
        }
        let earlier = self.state.lock().check.take();
        drop(earlier);
        let before = self.clock.work_time();
        let frozen = copy();
        let cost = self.clock.work_time().since(before);
        let mut state = self.state.lock();
        state.copies_paid_at = state.copies_paid_at.max(begun).after(cost * COPY_FACTOR);
        state.slow_copies = if cost > self.copy_time_max { state.slow_copies + 1 } else { 0 };
        let copy = Some(StateCopy { index, state: frozen, cost });
        state.check = Some(PendingCheck { index, copy, own: None, leader: None });
    }

    /// The copy that waits to be hashed.
    pub(crate) fn take_copy(&self) -> Option<StateCopy> {
        self.state.lock().check.as_mut()?.copy.take()
    }

    /// The copy at `index` is hashed, or cannot be encoded. `cost` includes the copying.
    pub(crate) fn set_own(&self, index: LogIndex, digest: Option<u64>, cost: Duration) {
        let mut state = self.state.lock();
        state.next_check_at = self.clock.now().after(PAUSE_MIN.max(cost * PAUSE_FACTOR));
        if let Some(check) = state.check.as_mut().filter(|check| check.index == index) {
            check.own = digest;
            state.compare(&self.service);
        }
    }

    /// The replica has reached a `Verify`.
    pub(crate) fn set_leaders(&self, leader: LeaderDigest) {
        let mut state = self.state.lock();
        let Some(check) = state.check.as_mut().filter(|check| check.index == leader.index) else { return };
        if leader.schema == self.encoding.hash {
            check.leader = Some(leader);
            state.compare(&self.service);
        }
    }

    /// Another state has taken the place of the one that was compared.
    pub(crate) fn reset(&self) {
        let mut state = self.state.lock();
        state.check = None;
        state.mismatch = None;
        state.expects_check = false;
        if state.replay == ReplayResult::Differs {
            state.replay = ReplayResult::Equal;
        }
    }

    /// The replica has applied the log that it had at its start, and has compared the last check there.
    pub(crate) fn end_replay(&self) {
        let mut state = self.state.lock();
        state.replay = if state.mismatch.is_some() { ReplayResult::Differs } else { ReplayResult::Equal };
    }

    /// A later mismatch suspends no replica, because the leader may be the one with the changed program.
    pub(crate) fn suspension(&self) -> Option<Suspension> {
        match self.state.lock().replay {
            ReplayResult::Pending => Some(Suspension::AwaitsReplay),
            ReplayResult::Equal => None,
            ReplayResult::Differs => Some(Suspension::ReplayDiffers),
        }
    }

    pub(crate) fn mismatch(&self) -> Option<StateMismatch> {
        self.state.lock().mismatch.clone()
    }

    /// Whether this replica is no longer compared, because its copies were too slow.
    pub(crate) fn has_given_up(&self) -> bool {
        self.state.lock().has_given_up()
    }

    /// Whether the leader has to be asked for a check. It counts as asked from here on, until [`Digests::miss_check`].
    pub(crate) fn take_need_of_check(&self) -> bool {
        let mut state = self.state.lock();
        !std::mem::replace(&mut state.expects_check, true) && !state.has_given_up()
    }

    pub(crate) fn miss_check(&self) {
        self.state.lock().expects_check = false;
    }

    /// Whether this node, as the leader, may begin a check now.
    pub(crate) fn may_check(&self) -> bool {
        let (now, state) = (self.clock.now(), self.state.lock());
        let has_copy = state.check.as_ref().is_some_and(|check| check.copy.is_some());
        !has_copy && !self.is_adopting() && state.may_copy(now) && state.next_check_at <= now
    }

    pub(crate) fn is_adopting(&self) -> bool {
        self.is_adopting.load(Ordering::Relaxed)
    }
}

impl State {
    fn may_copy(&self, now: Timestamp) -> bool {
        !self.has_given_up() && self.copies_paid_at <= now.after(COPY_CREDIT)
    }

    const fn has_given_up(&self) -> bool {
        self.slow_copies >= SLOW_COPIES_MAX
    }

    fn compare(&mut self, service: &str) {
        let Some(PendingCheck { own: Some(own), leader: Some(leader), .. }) = &self.check else { return };
        if *own == leader.digest {
            return;
        }
        let (index, leader) = (leader.index, leader.node.clone());
        if self.mismatch.is_none() {
            tracing::error!(service, %index, leader, "this replica has another state than its leader had: see synod status");
        }
        self.mismatch = Some(StateMismatch { index, leader });
    }
}

#[cfg(test)]
mod tests {
    use synod_wire::ExaminedType;

    use super::*;

    #[derive(Default)]
    struct SetClock(Mutex<Timestamp>);

    impl Clock for SetClock {
        fn now(&self) -> Timestamp {
            *self.0.lock()
        }

        fn wall(&self) -> Duration {
            Duration::ZERO
        }
    }

    struct TimedReplica(Digests, Arc<SetClock>);

    impl TimedReplica {
        fn new() -> Self {
            let clock = Arc::<SetClock>::default();
            let encoding = StateEncoding::of(ExaminedType::of::<u8>(), &[]);
            Self(Digests::new("bank".into(), encoding, clock.clone(), Duration::from_millis(300)), clock)
        }

        fn wait(&self, millis: u64) {
            let later = self.1.now().after(Duration::from_millis(millis));
            *self.1.0.lock() = later;
        }

        /// Whether it copies its state at a check, which takes so long.
        fn copies(&self, millis: u64) -> bool {
            self.0.begin_check(LogIndex(1), &|| {
                self.wait(millis);
                Frozen::new(|_| Ok(()))
            });
            self.0.take_copy().is_some()
        }
    }

    #[test]
    fn a_leader_pauses_a_hundred_times_as_long_as_a_check_took() {
        let replica = TimedReplica::new();
        replica.0.set_own(LogIndex(1), Some(0), Duration::from_millis(500));
        replica.wait(49_999);
        assert!(!replica.0.may_check());
        replica.wait(1);
        assert!(replica.0.may_check());
    }

    #[test]
    fn a_replay_copies_for_a_second_and_then_asks_for_a_check() {
        let replica = TimedReplica::new();
        assert!(replica.0.take_need_of_check() && !replica.0.take_need_of_check());
        assert_eq!((0..1_000).filter(|_| replica.copies(100)).count(), 11);
        assert!(replica.0.take_need_of_check());
        replica.wait(5_000);
        assert!(replica.copies(100));
    }

    #[test]
    fn copies_end_once_they_keep_risking_elections() {
        let replica = TimedReplica::new();
        for millis in [200, 200, 10, 200, 200, 200] {
            assert!(replica.copies(millis));
            replica.wait(60_000);
        }
        assert!(!replica.copies(10) && !replica.0.may_check() && !replica.0.take_need_of_check());
    }
}
