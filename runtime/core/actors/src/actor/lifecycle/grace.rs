//! The time that a shutdown gives to the work that a node has accepted.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

/// Work that makes progress gets so many grace periods in all. Under `App` that is 20 of the 60 seconds that systemd and the chart allow.
const PERIODS_MAX: u32 = 4;

/// The time limits of one shutdown.
#[derive(Clone, Copy)]
pub struct Grace {
    /// What a step gets without any progress.
    pub(crate) period: Duration,
    began: Instant,
    /// No step is extended beyond this time after `began`.
    total: Duration,
}

impl Grace {
    pub fn begin(period: Duration) -> Self {
        Self { period, began: Instant::now(), total: period.saturating_mul(PERIODS_MAX) }
    }

    /// The time until no step is extended any more.
    pub fn left(self) -> Duration {
        self.total.saturating_sub(self.began.elapsed())
    }

    /// Leaves the last period to later steps.
    pub(super) fn without_last_period(self) -> Self {
        Self { total: self.total.saturating_sub(self.period), ..self }
    }

    pub(super) fn with_half_periods(self) -> Self {
        Self { period: self.period / 2, ..self }
    }

    /// Waits for `work` for one period, and for another after each with progress. `has_progress` covers the time since its last call.
    pub(super) async fn wait(
        self,
        mut work: BoxFuture<'_, ()>,
        has_progress: &mut (dyn FnMut() -> bool + Send),
    ) {
        has_progress();
        let mut limit = self.period;
        while timeout(limit, &mut work).await.is_err() && has_progress() && !self.left().is_zero() {
            limit = self.period.min(self.left());
        }
    }
}
