//! The state through which a simulation skips idle time: how much it has skipped, and when the nodes next have work.
//!
//! Shards and schedules poll it once a second. A real clock has none.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// All nodes of a simulation share one.
#[derive(Default)]
pub struct TimeSkips {
    skipped: Mutex<Duration>,
    /// The earliest timer that was announced, in virtual time.
    earliest: Mutex<Option<Instant>>,
    /// Each piece of running work has a clone.
    holds: Arc<()>,
}

impl TimeSkips {
    /// The sum of all skips. Each wall clock includes it.
    pub fn skipped(&self) -> Duration {
        *self.skipped.lock()
    }

    /// Skips this much.
    pub fn add(&self, span: Duration) {
        *self.skipped.lock() += span;
    }

    /// A timer is due after this time, so no skip may be longer.
    pub fn announce(&self, wait: Duration) {
        let mut earliest = self.earliest.lock();
        *earliest = earliest.iter().copied().chain(Instant::now().checked_add(wait)).min();
    }

    /// No time is skipped while the result exists.
    pub fn hold(&self) -> Arc<()> {
        self.holds.clone()
    }

    /// The time until the earliest timer that was announced since the last call.
    pub fn take_idle_time(&self) -> Duration {
        let earliest = self.earliest.lock().take();
        if Arc::strong_count(&self.holds) > 1 {
            return Duration::ZERO;
        }
        earliest.map_or(Duration::MAX, |due| due.saturating_duration_since(Instant::now()))
    }
}
