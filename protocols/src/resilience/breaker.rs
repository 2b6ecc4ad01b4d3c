//! [`Breaker`]: a circuit breaker, which refuses calls for a while after too many have failed or were slow.
//!
//! A permit counts only in the state that issued it. A trial permit expires, so a lost one cannot keep the breaker half open.

use std::fmt;
use std::time::Duration;

use super::window::SlidingWindow;
use crate::types::Timestamp;

/// The settings of a [`Breaker`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BreakerConfig {
    /// How long a result counts for the rates. Default 10 s.
    pub window: Duration,
    /// The rates apply from this number of results in the window. Default 20.
    pub minimum_calls: u32,
    /// Opens at this share of failures. Default 50. Above 100 turns the rule off.
    pub failure_percent: u32,
    /// Opens after this number of failures in a row, however rare calls are. Default 20. Zero turns the rule off.
    pub consecutive_failures: u32,
    /// A call that takes this long is slow. By default none is.
    pub slow_call: Option<Duration>,
    /// Opens at this share of slow calls. Default 80.
    pub slow_percent: u32,
    /// How long it stays open. The time doubles if it opens again before it was closed for one window. Default 1 s.
    pub open_for: Duration,
    /// The limit of the doubling. Default 16 s.
    pub longest_open: Duration,
    /// The number of trial calls that have to succeed before it closes. Default 3, minimum 1.
    pub trials: u32,
    /// Trials without a result fail this long after the last one began. Set it above your longest call. Default 10 s.
    pub trial_timeout: Duration,
    /// If set, failures count only once all calls have failed for this long, and any success closes the breaker.
    /// Not set by default.
    pub outage_after: Option<Duration>,
}

impl BreakerConfig {
    /// A breaker that refuses almost no call that would succeed. It is the default for balanced calls.
    ///
    /// It opens for 0.1 s at a time while all calls fail. Every call in between is a trial, so a long one blocks no other.
    #[must_use]
    pub fn for_outages() -> Self {
        Self {
            open_for: Duration::from_millis(100),
            longest_open: Duration::from_millis(100),
            trials: u32::MAX,
            outage_after: Some(Duration::from_secs(2)),
            ..Self::default()
        }
    }
}

impl Default for BreakerConfig {
    fn default() -> Self {
        Self {
            window: Duration::from_secs(10),
            minimum_calls: 20,
            failure_percent: 50,
            consecutive_failures: 20,
            slow_call: None,
            slow_percent: 80,
            open_for: Duration::from_secs(1),
            longest_open: Duration::from_secs(16),
            trials: 3,
            trial_timeout: Duration::from_secs(10),
            outage_after: None,
        }
    }
}

/// Which calls a [`Breaker`] admits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BreakerState {
    /// All.
    Closed,
    /// None.
    Open(OpenCause),
    /// A few trials.
    HalfOpen,
}

/// Why a [`Breaker`] opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenCause {
    /// The share of failures reached its limit.
    FailureRate,
    /// The failures in a row reached their limit.
    ConsecutiveFailures,
    /// The share of slow calls reached its limit.
    SlowCalls,
    /// A trial failed or was slow.
    TrialFailed,
    /// A trial had no result in time.
    TrialExpired,
}

/// How a call ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallResult {
    /// It got an answer.
    Success,
    /// It failed or timed out.
    Failure,
    /// It says nothing about the callee. A trial's place becomes free.
    Cancelled,
}

/// The right to make one call. Return it with [`Breaker::report`].
#[derive(Debug)]
#[must_use]
pub struct Permit {
    generation: u64,
    issued: Timestamp,
}

/// The circuit breaker of one caller for one callee.
#[derive(Clone, Debug)]
pub struct Breaker {
    config: BreakerConfig,
    state: BreakerState,
    /// Grows with each change of state.
    generation: u64,
    /// Closed: when the doubling is forgotten. Open: when trials begin. Half open: when running trials expire.
    until: Timestamp,
    /// Calls, failures and slow calls.
    recent: SlidingWindow<3>,
    failures_in_a_row: u32,
    /// The first failure since the last success, for `outage_after`.
    failing_since: Option<Timestamp>,
    doublings: u32,
    trials_running: u32,
    trials_passed: u32,
}

impl Breaker {
    /// A closed breaker.
    #[must_use]
    pub fn new(config: BreakerConfig) -> Self {
        Self {
            config: BreakerConfig { trials: config.trials.max(1), ..config },
            state: BreakerState::Closed,
            generation: 0,
            until: Timestamp(0),
            recent: SlidingWindow::new(config.window),
            failures_in_a_row: 0,
            failing_since: None,
            doublings: 0,
            trials_running: 0,
            trials_passed: 0,
        }
    }

    /// The state after the last operation. Each operation changes it at most once.
    #[must_use]
    pub const fn state(&self) -> BreakerState {
        self.state
    }

    /// Makes the change of state that is due by time alone. [`acquire`](Self::acquire) does so too.
    pub fn advance(&mut self, now: Timestamp) {
        if now < self.until {
            return;
        }
        match self.state {
            BreakerState::Closed => self.doublings = 0,
            BreakerState::Open(_) => self.enter(BreakerState::HalfOpen, now),
            BreakerState::HalfOpen if self.trials_running > 0 => self.open(now, OpenCause::TrialExpired),
            BreakerState::HalfOpen => {}
        }
    }

    /// Asks to make a call.
    ///
    /// # Errors
    /// The call is refused. The time says when to ask again.
    pub fn acquire(&mut self, now: Timestamp) -> Result<Permit, Duration> {
        self.advance(now);
        match self.state {
            BreakerState::Closed => {}
            BreakerState::Open(_) => return Err(self.until.since(now)),
            BreakerState::HalfOpen => {
                if self.trials_running + self.trials_passed >= self.config.trials {
                    return Err(self.until.since(now).min(self.config.open_for));
                }
                self.trials_running += 1;
                self.until = now.after(self.config.trial_timeout);
            }
        }
        Ok(Permit { generation: self.generation, issued: now })
    }

    /// Counts the result of a call, unless the state has changed since its permit was issued.
    pub fn report(&mut self, now: Timestamp, permit: Permit, result: CallResult) {
        if !self.is_in_outage(now, result) || permit.generation != self.generation {
            return;
        }
        let is_trial = self.state == BreakerState::HalfOpen;
        self.trials_running -= u32::from(is_trial);
        let is_slow = self.config.slow_call.is_some_and(|limit| now.since(permit.issued) >= limit);
        let is_failure = match result {
            CallResult::Success => false,
            CallResult::Failure => true,
            CallResult::Cancelled => return,
        };
        if !is_trial {
            self.failures_in_a_row = if is_failure { self.failures_in_a_row.saturating_add(1) } else { 0 };
            let totals = self.recent.add(now, [1, is_failure.into(), is_slow.into()]);
            if let Some(cause) = self.cause_to_open(totals) {
                self.open(now, cause);
            }
        } else if is_failure || is_slow {
            self.open(now, OpenCause::TrialFailed);
        } else {
            self.trials_passed += 1;
            if self.trials_passed == self.config.trials {
                self.enter(BreakerState::Closed, now.after(self.config.window));
            }
        }
    }

    /// Applies `outage_after`, and returns whether the result is left to count.
    fn is_in_outage(&mut self, now: Timestamp, result: CallResult) -> bool {
        let Some(time) = self.config.outage_after else { return true };
        match result {
            CallResult::Success => {
                if self.failing_since.take().is_some()
                    && (self.failures_in_a_row > 0 || self.state != BreakerState::Closed)
                {
                    self.enter(BreakerState::Closed, now);
                }
                false
            }
            CallResult::Failure => now.since(*self.failing_since.get_or_insert(now)) >= time,
            CallResult::Cancelled => true,
        }
    }

    fn cause_to_open(&self, [calls, failures, slow]: [u64; 3]) -> Option<OpenCause> {
        let config = &self.config;
        let reaches = |count: u64, percent: u32| {
            calls >= config.minimum_calls.into()
                && count > 0
                && count * 100 >= calls.saturating_mul(percent.into())
        };
        if reaches(failures, config.failure_percent) {
            Some(OpenCause::FailureRate)
        } else if (1..=self.failures_in_a_row).contains(&config.consecutive_failures) {
            Some(OpenCause::ConsecutiveFailures)
        } else {
            reaches(slow, config.slow_percent).then_some(OpenCause::SlowCalls)
        }
    }

    fn open(&mut self, now: Timestamp, cause: OpenCause) {
        let BreakerConfig { open_for, longest_open, .. } = self.config;
        let pause = open_for.saturating_mul(1 << self.doublings).min(longest_open.max(open_for));
        self.doublings = (self.doublings + 1).min(30);
        self.enter(BreakerState::Open(cause), now.after(pause));
    }

    fn enter(&mut self, state: BreakerState, until: Timestamp) {
        (self.state, self.until) = (state, until);
        self.generation += 1;
        self.recent.clear();
        (self.failures_in_a_row, self.trials_running, self.trials_passed) = (0, 0, 0);
    }
}

impl fmt::Display for BreakerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed => f.write_str("closed"),
            Self::Open(cause) => write!(f, "open ({cause})"),
            Self::HalfOpen => f.write_str("half open"),
        }
    }
}

impl fmt::Display for OpenCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FailureRate => "too many calls failed",
            Self::ConsecutiveFailures => "too many calls in a row failed",
            Self::SlowCalls => "too many calls were slow",
            Self::TrialFailed => "a trial call failed or was slow",
            Self::TrialExpired => "a trial call had no result in time",
        })
    }
}
