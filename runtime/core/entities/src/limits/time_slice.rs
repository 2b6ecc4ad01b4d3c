//! Decides how long a shard's host may run handlers before it returns the remaining calls to their sender.
//!
//! Returning calls is called a *cut*. It keeps the backlog at the sender, which knows the deadlines and can refuse calls.

use std::time::Duration;

use bytes::Bytes;
use synod_actors::env::Clock;
use synod_actors::overload::{ThreadTurn, WorkTimer};

/// The slice of a sender that has the thread to itself. The thread is idle during its commit, so a shorter one wastes capacity.
const SLICE_MAX: Duration = Duration::from_millis(50);
/// The senders that compete for the thread divide this time among them.
const SHARED_TIME: Duration = Duration::from_millis(60);
/// The part of a turn that goes to workflows.
const WORKFLOW_TIME: Duration = Duration::from_millis(25);
/// An urgent bundle gets so many shares. With equal ones, the asks of a bulk load gather before the busiest shard, and expire.
const URGENT_SHARES: u32 = 4;
/// The running entity is noted once in this time.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);

/// The time for the calls of one bundle. Entities that took none of it get half as much again, so cheap calls pass a hot entity.
pub(crate) struct TimeSlice {
    timer: WorkTimer,
    length: Duration,
    /// The entities that the samples found running.
    costly: Vec<Bytes>,
    since_sample: Duration,
}

impl TimeSlice {
    pub(crate) fn for_bundle(clock: &dyn Clock, sender: u64) -> Self {
        let timer = WorkTimer::start(clock);
        let recently_cut = timer.turn.cut_senders.borrow_mut().begin_bundle(sender, timer.last);
        let length = match timer.turn.waiting().max(recently_cut) {
            0 => SLICE_MAX,
            others => SHARED_TIME / (others as u32 + 1),
        };
        Self::new(timer, length)
    }

    /// `cut` is the bundle's sender, unless it was handled whole.
    pub(crate) fn end_bundle(self, cut: Option<u64>) {
        self.timer.turn.cut_senders.borrow_mut().end_bundle(cut, self.timer.last);
    }

    /// The slice of calls that have waited for a read or a round. It outlasts any bundle of this turn, or they might never find time.
    pub(crate) fn for_resumed_calls(clock: &dyn Clock) -> Self {
        Self::new(WorkTimer::start(clock), SHARED_TIME)
    }

    pub(crate) fn extend_for_urgent_calls(&mut self) {
        self.length = SLICE_MAX.min(self.length * URGENT_SHARES);
    }

    /// Once this is true for an entity, it stays true.
    pub(crate) fn is_over_for(&self, entity: &Bytes) -> bool {
        let used = self.timer.turn.used();
        used >= self.length && (used >= self.length * 3 / 2 || self.costly.contains(entity))
    }

    /// Call it after each call.
    pub(crate) fn count_call(&mut self, clock: &dyn Clock, entity: Bytes) {
        self.since_sample += self.timer.lap(clock);
        if self.since_sample >= SAMPLE_INTERVAL {
            self.since_sample = Duration::ZERO;
            self.costly.push(entity);
        }
    }

    const fn new(timer: WorkTimer, length: Duration) -> Self {
        Self { timer, length, costly: Vec::new(), since_sample: Duration::ZERO }
    }
}

/// Whether this turn of the thread has time left for workflows, which cannot go back to a sender.
pub(crate) fn has_time_for_workflows() -> bool {
    ThreadTurn::current().used() < WORKFLOW_TIME
}

/// The same for messages that have waited for a lock. They run after the workflows, so their time ends later.
pub(crate) fn has_time_for_lock_waiters() -> bool {
    ThreadTurn::current().used() < SHARED_TIME
}
