//! Decides from the outcomes of calls which backends are outliers, and for how long they are ejected.
//!
//! Sends no health checks. An ejected backend returns when a trial call succeeds.

use std::fmt;
use std::time::Duration;

use super::backend::TrackedBackend;
use super::config::BalancerConfig;
use super::failure_window::FailureWindow;
use crate::types::Timestamp;

/// An outlier's failure rate, or its time without a success, is this many times the usual one.
const OUTLIER_FACTOR: f64 = 4.0;

/// The mean latency follows about this many calls.
const MEAN_CALLS: f64 = 64.0;

/// Why a backend was ejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EjectionCause {
    /// Its last calls all failed.
    FailuresInARow,
    /// It failed much more often than the others.
    FailureRate,
    /// Its calls stayed open while others succeeded.
    Stall,
    /// It was ejected already, and its trial call failed.
    FailedTrial,
}

/// A change that is worth a line in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EjectionEvent {
    /// The backend gets no calls until its next trial.
    Ejected {
        /// The backend's key.
        key: u64,
        /// Why.
        cause: EjectionCause,
        /// The time until the trial.
        duration: Duration,
    },
    /// The backend gets calls again.
    Returned {
        /// The backend's key.
        key: u64,
    },
}

impl fmt::Display for EjectionCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FailuresInARow => "its last calls all failed",
            Self::FailureRate => "it fails more often than the others",
            Self::Stall => "it does not answer",
            Self::FailedTrial => "its trial call failed",
        })
    }
}

/// The calls of all backends together, against which one is compared.
#[derive(Clone, Debug, Default)]
pub(super) struct Baseline {
    /// Of successful calls, in seconds.
    pub(super) mean_latency: f64,
    /// The start of the youngest call that succeeded.
    last_success: Option<Timestamp>,
    pub(super) window: FailureWindow,
}

impl Baseline {
    pub(super) fn record_success(&mut self, now: Timestamp, started: Timestamp) {
        let calls = if self.last_success.is_some() { MEAN_CALLS } else { 1.0 };
        self.mean_latency += (now.since(started).as_secs_f64() - self.mean_latency) / calls;
        self.last_success = self.last_success.max(Some(started));
        self.window.present(now).calls += 1;
    }

    pub(super) fn record_failure(&mut self, now: Timestamp) {
        let bucket = self.window.present(now);
        bucket.calls += 1;
        bucket.failures += 1;
    }

    /// The latency that counts as slow for this service.
    pub(super) fn slow_call(&self, config: &BalancerConfig) -> Duration {
        config.slow_call.max(Duration::from_nanos((self.mean_latency * OUTLIER_FACTOR * 1e9) as u64))
    }

    /// A service that is slow as a whole has no stalled backend: a much younger call must have succeeded.
    pub(super) fn has_stalled(&self, now: Timestamp, tracked: &TrackedBackend, slow_call: Duration) -> bool {
        let silence = tracked.silence(now);
        silence > slow_call && self.last_success.is_some_and(|success| now.since(success) <= silence / 2)
    }

    /// Whether the failures of a backend that has just failed make it an outlier.
    pub(super) fn judge_failures(
        &mut self,
        now: Timestamp,
        tracked: &mut TrackedBackend,
        config: &BalancerConfig,
    ) -> Option<EjectionCause> {
        if tracked.failures_in_a_row >= config.failures_to_eject {
            return Some(EjectionCause::FailuresInARow);
        }
        let (own, all) = (tracked.window.total(now), self.window.total(now));
        // One failure is added, so that a few successes do not make the others look perfect.
        let others = (all.failures.saturating_sub(own.failures) + 1) as f64
            / (all.calls.saturating_sub(own.calls) + 1) as f64;
        let is_outlier = own.failures >= u64::from(config.failures_to_eject)
            && own.failures as f64 >= OUTLIER_FACTOR * others * own.calls as f64;
        is_outlier.then_some(EjectionCause::FailureRate)
    }
}

/// The time of a backend's ejection number `ejections`, from 1.
pub(super) fn ejection_time(config: &BalancerConfig, ejections: u32) -> Duration {
    let factor = 2u32.saturating_pow(ejections.saturating_sub(1));
    config.ejection_time.saturating_mul(factor).min(config.max_ejection_time)
}

/// How many of `listed` backends may be ejected at once.
pub(super) fn max_ejected(config: &BalancerConfig, listed: usize) -> usize {
    let share = (listed * config.max_ejected_percent.min(100) as usize).div_ceil(100);
    share.min(listed.saturating_sub(1))
}
