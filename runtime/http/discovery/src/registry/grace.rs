//! [`Grace`]: since when a monitor has worked without a break. It blames no instance for the time before.

use std::time::Duration;

use tokio::time::Instant;

/// How often a monitor with instances shows that it runs.
pub(super) const TICK: Duration = Duration::from_millis(500);
/// A longer time between two ticks is a stall.
const STALL: Duration = Duration::from_millis(1500);

pub(super) struct Grace {
    since: Instant,
    last_tick: Instant,
    is_cut_off: bool,
}

impl Grace {
    pub(super) const fn new(now: Instant) -> Self {
        Self { since: now, last_tick: now, is_cut_off: false }
    }

    /// The end of the last break.
    pub(super) const fn since(&self) -> Instant {
        self.since
    }

    /// The monitor runs. Returns whether that ends a stall.
    pub(super) fn tick(&mut self, now: Instant) -> bool {
        let has_stalled = now > self.last_tick + STALL;
        if has_stalled {
            self.since = now;
        }
        self.last_tick = now;
        has_stalled
    }

    /// The monitor had nothing to do until now, so it did not tick.
    pub(super) const fn resume(&mut self, now: Instant) {
        self.last_tick = now;
    }

    /// The monitor did not reach a majority in time.
    pub(super) const fn cut_off(&mut self) {
        self.is_cut_off = true;
    }

    pub(super) const fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }

    /// The monitor has reached a majority. Returns whether that ends a break.
    pub(super) const fn reached(&mut self, now: Instant) -> bool {
        let was_cut_off = self.is_cut_off;
        if was_cut_off {
            (self.since, self.is_cut_off) = (now, false);
        }
        was_cut_off
    }
}
