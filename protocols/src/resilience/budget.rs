//! [`RetryBudget`]: limits retries to a share of the recent calls, so that they cannot multiply an overload.
//!
//! The rule and the defaults are those of Finagle's `RetryBudget`.

use std::time::Duration;

use super::window::SlidingWindow;
use crate::types::Timestamp;

/// The settings of a [`RetryBudget`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RetryBudgetConfig {
    /// Retries for each hundred calls. Default 20.
    pub percent: u32,
    /// Retries that are allowed in addition, for callers with few calls. Default 10.
    pub reserve_per_second: u32,
    /// How long calls and retries count. Default 10 s.
    pub window: Duration,
}

impl Default for RetryBudgetConfig {
    fn default() -> Self {
        Self { percent: 20, reserve_per_second: 10, window: Duration::from_secs(10) }
    }
}

/// The retries that one caller may still make.
#[derive(Clone, Debug)]
pub struct RetryBudget {
    percent: u64,
    reserve: u64,
    /// Calls and retries.
    recent: SlidingWindow<2>,
}

impl RetryBudget {
    /// A budget that holds its reserve.
    #[must_use]
    pub fn new(config: RetryBudgetConfig) -> Self {
        let reserve = config.window.saturating_mul(config.reserve_per_second).as_secs();
        Self { percent: config.percent.into(), reserve, recent: SlidingWindow::new(config.window) }
    }

    /// Counts the first attempt of a call.
    pub fn deposit(&mut self, now: Timestamp) {
        self.recent.add(now, [1, 0]);
    }

    /// Takes one retry. Returns `false` if none is left.
    #[must_use]
    pub fn try_withdraw(&mut self, now: Timestamp) -> bool {
        let is_allowed = self.balance(now) > 0;
        self.recent.add(now, [0, is_allowed.into()]);
        is_allowed
    }

    /// The number of retries left.
    pub fn balance(&mut self, now: Timestamp) -> u64 {
        let [calls, retries] = self.recent.totals(now);
        (calls.saturating_mul(self.percent) / 100).saturating_add(self.reserve).saturating_sub(retries)
    }
}
