//! Decides from the outcomes of calls which backends are outliers, and for how long they are ejected.
//!
//! Sends no health checks. An ejected backend returns when a trial call succeeds.

use std::fmt;
use std::time::Duration;

use super::backend::TrackedBackend;
use super::config::BalancerConfig;
use super::failure_window::FailureWindow;
use super::pick::{Pick, PickOutcome};
use crate::types::Timestamp;

/// An outlier's failure rate, or its time without a success, is this many times the usual one.
const OUTLIER_FACTOR: f64 = 4.0;

/// The mean latency follows about this many calls.
const MEAN_CALLS: f64 = 64.0;

/// This many calls without an answer show a stall even among long polls.
const CALLS_TO_PROVE_STALL: u32 = 256;

/// For how long the baseline keeps the time of long calls.
const LONG_CALL_MEMORY: Duration = Duration::from_secs(600);

/// A run of errors shows an outlier if the best other backend would have it with a lower probability.
const RUN_PROBABILITY: f64 = 1e-10;

/// With sticky keys, one user who repeats a failing request makes a run. So it has to be this many times as long.
const STICKY_RUN_FACTOR: u32 = 4;

/// A backend is worse than another if its share of errors is higher by this much.
const WORSE_SHARE: f64 = 0.2;

/// Maximum number of backends with which an outlier is compared.
const COMPARED_MAX: usize = 16;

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
    /// Calls have had sticky keys, so a needless ejection would end sessions.
    pub(super) has_sticky_keys: bool,
    /// The backend and the latency of the last slow success.
    last_slow: Option<(u64, Duration)>,
    /// A latency with which two backends have succeeded, as in long polls, and until when it counts.
    long_call: Option<(Duration, Timestamp)>,
}

impl Baseline {
    pub(super) fn record_slow_success(&mut self, now: Timestamp, pick: &Pick) {
        let latency = now.since(pick.started);
        if let Some((key, other)) = self.last_slow.replace((pick.key, latency))
            && key != pick.key
            && latency.min(other) >= self.long_call(now)
        {
            self.long_call = Some((latency.min(other), now.after(LONG_CALL_MEMORY)));
        }
    }

    fn long_call(&self, now: Timestamp) -> Duration {
        self.long_call.filter(|&(_, until)| now < until).map_or(Duration::ZERO, |(latency, _)| latency)
    }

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
    pub(super) fn has_stalled(
        &self,
        now: Timestamp,
        tracked: &TrackedBackend,
        config: &BalancerConfig,
    ) -> bool {
        let silence = tracked.silence(now);
        let is_proven = tracked.unanswered >= CALLS_TO_PROVE_STALL;
        if silence <= config.slow_call || (self.has_sticky_keys && !is_proven) {
            return false;
        }
        let slow_call =
            if is_proven { config.slow_call } else { self.slow_call(config).max(self.long_call(now)) };
        silence > slow_call && self.last_success.is_some_and(|success| now.since(success) <= silence / 2)
    }

    /// Whether the backend at `position` is an outlier after a call that did not succeed.
    pub(super) fn judge(
        &mut self,
        now: Timestamp,
        backends: &mut [TrackedBackend],
        position: usize,
        outcome: PickOutcome,
        config: &BalancerConfig,
    ) -> Option<EjectionCause> {
        let TrackedBackend { failures_in_a_row, abandoned_in_a_row, .. } = backends[position];
        let limit = config.failures_to_eject.max(1);
        let is_unusual = |run| {
            run >= limit && !has_worse_peer(backends, position) && is_improbable(now, backends, position, run)
        };
        let has_run = match outcome {
            PickOutcome::Success => return None,
            PickOutcome::Cancelled => return is_unusual(abandoned_in_a_row).then_some(EjectionCause::Stall),
            PickOutcome::Failure => failures_in_a_row >= limit,
            PickOutcome::ErrorAnswer if self.has_sticky_keys => {
                is_unusual(failures_in_a_row / STICKY_RUN_FACTOR)
            }
            PickOutcome::ErrorAnswer => is_unusual(failures_in_a_row),
        };
        if has_run || self.has_sticky_keys || has_worse_peer(backends, position) {
            return has_run.then_some(EjectionCause::FailuresInARow);
        }
        let tracked = &mut backends[position];
        let (own, all) = (tracked.window.total(now), self.window.total(now));
        // One failure is added, so that a few successes do not make the others look perfect.
        let others = (all.failures.saturating_sub(own.failures) + 1) as f64
            / (all.calls.saturating_sub(own.calls) + 1) as f64;
        let is_outlier = own.failures >= u64::from(config.failures_to_eject)
            && own.failures as f64 >= OUTLIER_FACTOR * others * own.calls as f64;
        is_outlier.then_some(EjectionCause::FailureRate)
    }
}

/// A page that fails everywhere makes runs of errors too, so a run is compared with the best other backend.
fn is_improbable(now: Timestamp, backends: &[TrackedBackend], position: usize, run: u32) -> bool {
    let risk = others(backends, position).map(|other| other.risk(now)).fold(1.0, f64::min);
    (0..run.min(100)).map(|_| risk).product::<f64>() < RUN_PROBABILITY
}

/// Whether an ejection would move calls to a backend that does worse.
pub(super) fn has_worse_peer(backends: &[TrackedBackend], position: usize) -> bool {
    others(backends, position).any(|other| other.error_share > backends[position].error_share + WORSE_SHARE)
}

fn others(backends: &[TrackedBackend], position: usize) -> impl Iterator<Item = &TrackedBackend> {
    let others = backends[position + 1..].iter().chain(&backends[..position]);
    others.filter(|other| other.backend.weight > 0 && other.ejected_until.is_none()).take(COMPARED_MAX)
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
