//! One backend, and what its calls have shown: latency, open calls and failures.
//!
//! The estimate of latency is Finagle's peak EWMA. It rises to a slower call at once, and falls gradually.

use std::time::Duration;

use super::config::BalancerConfig;
use super::failure_window::FailureWindow;
use super::pick::{Pick, Reason};
use crate::types::Timestamp;

/// A backend has stalled only if this many calls got no success. One long call is no stall.
pub(super) const CALLS_TO_STALL: u32 = 3;

/// A failure counts as a slow call until a call that starts this much later succeeds.
pub(super) const PENALTY_TIME: Duration = Duration::from_millis(100);

/// The share of its weight with which a backend begins its slow start.
const INITIAL_SHARE: f64 = 0.1;

/// The share of errors follows about this many calls.
const ERROR_CALLS: f64 = 32.0;

/// A call counts as abandoned if its caller drops it after this time or later.
const ABANDONED_AFTER: Duration = Duration::from_millis(20);

/// A target of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backend {
    /// Identifies the backend across lists. Callers that agree on it also agree on the consistent hash.
    pub key: u64,
    /// Its share of the calls, relative to the others. With 0 it gets none.
    pub weight: u32,
    /// It is in the caller's zone.
    pub is_local_zone: bool,
}

impl Backend {
    /// A backend. If no backend of a list is in the local zone, zones have no effect.
    #[must_use]
    pub const fn new(key: u64, weight: u32, is_local_zone: bool) -> Self {
        Self { key, weight, is_local_zone }
    }
}

/// The statistics of a backend, for display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackendStatus {
    /// The backend as it was listed.
    pub backend: Backend,
    /// Calls that are not reported yet, without those from before its last ejection.
    pub open_calls: u32,
    /// How often it was chosen.
    pub calls: u64,
    /// How many of those calls failed.
    pub failures: u64,
    /// The peak EWMA of its latency, once a call has succeeded.
    pub latency: Option<Duration>,
    /// If it is ejected, the time of its next trial call.
    pub ejected_until: Option<Timestamp>,
}

/// A backend and its statistics.
#[derive(Clone, Debug)]
pub(super) struct TrackedBackend {
    pub(super) backend: Backend,
    /// Changes when the open calls are written off, so that their reports are ignored.
    pub(super) generation: u64,
    /// Its generation when it entered the list.
    pub(super) first_generation: u64,
    pub(super) open_calls: u32,
    /// Calls and streams that the owner holds. An ejection does not write them off.
    pub(super) held: u32,
    pub(super) calls: u64,
    pub(super) failures: u64,
    /// The peak EWMA, in seconds.
    pub(super) latency: Option<f64>,
    measured: Timestamp,
    /// The time of the last failure, while it counts as a slow call.
    pub(super) penalised: Option<Timestamp>,
    pub(super) last_chosen: Timestamp,
    /// The balancer's number of choices at that time.
    pub(super) last_choice: u64,
    /// Calls that started after the last successful one.
    pub(super) unanswered: u32,
    /// The number of its youngest call that got an answer.
    last_answered: u64,
    /// For how long calls were open since `unanswered` reached [`CALLS_TO_STALL`], up to `silence_counted`.
    silence: Duration,
    silence_counted: Timestamp,
    pub(super) failures_in_a_row: u32,
    /// Calls that were abandoned one after the other since the last answer. Those that overlap count once.
    pub(super) abandoned_in_a_row: u32,
    /// When that number last grew or was cleared.
    abandoned_counted: Timestamp,
    /// The moving share of calls that failed, were abandoned, or had a useless answer.
    pub(super) error_share: f64,
    /// The last call that ended was such a call.
    has_just_erred: bool,
    pub(super) window: FailureWindow,
    pub(super) ejected_until: Option<Timestamp>,
    /// Recent ejections and failed trials.
    pub(super) ejections: u32,
    /// When it was added to a list in use, or returned from an ejection.
    pub(super) joined: Option<Timestamp>,
    /// What a round robin owes it.
    pub(super) credit: f64,
}

impl TrackedBackend {
    pub(super) fn new(now: Timestamp, backend: Backend, generation: u64) -> Self {
        Self {
            backend,
            generation,
            first_generation: generation,
            open_calls: 0,
            held: 0,
            calls: 0,
            failures: 0,
            latency: None,
            measured: now,
            penalised: None,
            last_chosen: now,
            last_choice: 0,
            unanswered: 0,
            last_answered: 0,
            silence: Duration::ZERO,
            silence_counted: now,
            failures_in_a_row: 0,
            abandoned_in_a_row: 0,
            abandoned_counted: now,
            error_share: 0.0,
            has_just_erred: false,
            window: FailureWindow::default(),
            ejected_until: None,
            ejections: 0,
            joined: None,
            credit: 0.0,
        }
    }

    pub(super) fn status(&self) -> BackendStatus {
        BackendStatus {
            backend: self.backend,
            open_calls: self.open_calls,
            calls: self.calls,
            failures: self.failures,
            latency: self.latency.map(Duration::from_secs_f64),
            ejected_until: self.ejected_until,
        }
    }

    /// The share of its weight that slow start allows.
    pub(super) fn share(&self, now: Timestamp, slow_start: Duration) -> f64 {
        match self.joined.map(|joined| now.since(joined)) {
            Some(age) if age < slow_start => age.div_duration_f64(slow_start).max(INITIAL_SHARE),
            Some(_) | None => 1.0,
        }
    }

    /// For how long it has had open calls and no success.
    pub(super) fn silence(&self, now: Timestamp) -> Duration {
        if self.open_calls > 0 && self.unanswered >= CALLS_TO_STALL {
            return self.silence + now.since(self.silence_counted);
        }
        self.silence
    }

    /// How likely its next call is to fail, for comparisons. From 1 on, its last call failed or its answers are overdue.
    pub(super) fn risk(&self, now: Timestamp) -> f64 {
        let is_overdue = self.unanswered >= CALLS_TO_STALL
            && self.silence(now).as_secs_f64() > self.latency.map_or(0.0, |it| (2.0 * it).min(1.0));
        self.error_share + f64::from(is_overdue || self.has_just_erred)
    }

    pub(super) fn mostly_fails(&self) -> bool {
        self.error_share > 0.5
    }

    /// Whether an ejected backend may well be better than this one.
    pub(super) fn is_doubtful(&self, now: Timestamp, config: &BalancerConfig) -> bool {
        self.mostly_fails()
            || self.failures_in_a_row.max(self.abandoned_in_a_row) >= config.failures_to_eject
            || self.silence(now) > config.slow_call
    }

    pub(super) fn start_call(&mut self, now: Timestamp, choice: u64) {
        (self.silence, self.silence_counted) = (self.silence(now), now);
        (self.last_chosen, self.last_choice) = (now, choice);
        self.open_calls = self.open_calls.saturating_add(1);
        self.unanswered = self.unanswered.saturating_add(1);
        self.calls += 1;
    }

    pub(super) fn end_call(&mut self, now: Timestamp) {
        (self.silence, self.silence_counted) = (self.silence(now), now);
        self.open_calls = self.open_calls.saturating_sub(1);
    }

    pub(super) fn record_success(&mut self, now: Timestamp, pick: &Pick, decay: Duration) {
        let latency = now.since(pick.started).as_secs_f64();
        self.latency = Some(match self.latency {
            Some(estimate) if latency < estimate && pick.reason != Reason::Recheck => {
                // Close to 1 - exp(-age / decay), and the same on every machine.
                let age = now.since(self.measured).as_secs_f64();
                estimate + (latency - estimate) * age / (age + decay.as_secs_f64()).max(f64::MIN_POSITIVE)
            }
            Some(_) | None => latency,
        });
        self.measured = now;
        self.penalised.take_if(|failed| pick.started >= failed.after(PENALTY_TIME));
        self.record_answer(now, pick);
        (self.failures_in_a_row, self.has_just_erred) = (0, false);
        // Ends at zero, because arithmetic on subnormal numbers is slow.
        self.error_share = (self.error_share * (1.0 - 1.0 / ERROR_CALLS) - f64::EPSILON).max(0.0);
        self.window.present(now).calls += 1;
    }

    /// An answer shows that the backend has not stalled, unless a younger call has shown that before.
    pub(super) fn record_answer(&mut self, now: Timestamp, pick: &Pick) {
        if pick.number < self.last_answered {
            return;
        }
        self.last_answered = pick.number;
        self.unanswered = (self.calls - pick.number).min(u64::from(self.open_calls)) as u32;
        (self.silence, self.abandoned_in_a_row, self.abandoned_counted) = (Duration::ZERO, 0, now);
    }

    /// Turns a success, which has lowered the share already, into an error.
    pub(super) fn record_useless(&mut self) {
        (self.error_share, self.has_just_erred) = ((self.error_share + 1.0 / ERROR_CALLS).min(1.0), true);
    }

    fn record_error(&mut self) {
        self.has_just_erred = true;
        self.error_share += (1.0 - self.error_share) / ERROR_CALLS;
    }

    pub(super) fn record_cancel(&mut self, now: Timestamp, pick: &Pick) {
        self.record_wait(now, pick);
        if now.since(pick.started) < ABANDONED_AFTER {
            return;
        }
        self.record_error();
        if pick.started >= self.abandoned_counted {
            self.latency.get_or_insert(now.since(pick.started).as_secs_f64());
            (self.abandoned_in_a_row, self.abandoned_counted) =
                (self.abandoned_in_a_row.saturating_add(1), now);
        }
    }

    pub(super) fn record_failure(&mut self, now: Timestamp, pick: &Pick) {
        self.record_error();
        self.penalised = Some(now);
        self.failures += 1;
        // Old calls still time out after the backend has recovered.
        self.failures_in_a_row =
            self.failures_in_a_row.saturating_add((pick.number >= self.last_answered).into());
        let bucket = self.window.present(now);
        bucket.calls += 1;
        bucket.failures += 1;
    }

    /// Raises the estimate to the time that a call took without an answer.
    pub(super) fn record_wait(&mut self, now: Timestamp, pick: &Pick) {
        let waited = now.since(pick.started).as_secs_f64();
        if self.latency.is_some_and(|estimate| estimate < waited) {
            (self.latency, self.measured) = (Some(waited), now);
        }
    }

    /// Forgets the open calls and the measurements, and keeps the totals and the ejection.
    pub(super) fn reset(&mut self, now: Timestamp, generation: u64) {
        *self = Self {
            calls: self.calls,
            failures: self.failures,
            ejected_until: self.ejected_until,
            ejections: self.ejections,
            first_generation: self.first_generation,
            held: self.held,
            last_choice: self.last_choice,
            ..Self::new(now, self.backend, generation)
        };
    }
}
