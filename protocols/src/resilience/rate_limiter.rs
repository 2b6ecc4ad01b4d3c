//! [`RateLimiter`]: a steady rate with a burst, by the generic cell rate algorithm (GCRA).
//!
//! It has no fixed windows, so there is no instant at which twice the burst passes.

use std::time::Duration;

use crate::types::Timestamp;

/// Admits at most `burst + t / interval` calls in any time `t`.
#[derive(Clone, Debug)]
pub struct RateLimiter {
    interval: Duration,
    /// How far calls may be ahead of the steady rate.
    tolerance: Duration,
    /// The time of the next call at the steady rate.
    due: Timestamp,
}

impl RateLimiter {
    /// Allows `calls` in each `period`, and `burst` at once after a pause. `calls` and `burst` count as at least 1.
    #[must_use]
    pub fn new(calls: u32, period: Duration, burst: u32) -> Self {
        let interval = Duration::from_nanos(Timestamp(0).after(period).0.div_ceil(calls.max(1).into()));
        Self { interval, tolerance: interval.saturating_mul(burst.saturating_sub(1)), due: Timestamp(0) }
    }

    /// The same limiter after a whole burst at this time.
    #[must_use]
    pub fn used_up_at(self, time: Timestamp) -> Self {
        Self { due: time.after(self.tolerance).after(self.interval), ..self }
    }

    /// The time from which a call is admitted.
    #[must_use]
    pub fn next_admission(&self) -> Timestamp {
        Timestamp(self.due.0.saturating_sub(Timestamp(0).after(self.tolerance).0))
    }

    /// The time from which the whole burst is available.
    #[must_use]
    pub const fn idle_from(&self) -> Timestamp {
        self.due
    }

    /// Counts a call. A refused call is not counted.
    ///
    /// # Errors
    /// The time until a call is admitted again.
    pub fn acquire(&mut self, now: Timestamp) -> Result<(), Duration> {
        let ahead = self.due.since(now);
        if ahead > self.tolerance {
            return Err(ahead - self.tolerance);
        }
        self.due = self.due.max(now).after(self.interval);
        Ok(())
    }

    /// Whether the whole burst is available, so that a new limiter would behave the same.
    #[must_use]
    pub fn is_idle(&self, now: Timestamp) -> bool {
        self.due <= now
    }
}
