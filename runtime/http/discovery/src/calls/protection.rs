//! [`Protection`]: the bulkhead, circuit breaker, rate limit and retry budget of one callee, and the guards of a call.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::env::Clock;
use synod::internal::actors::retry::Pauses;
use synod::protocols::Timestamp;
use synod::protocols::prng::Prng;
use synod::protocols::resilience::{
    Breaker, BreakerState, Bulkhead, CallResult, Permit, RateLimiter, RetryBudget,
};
use synod::telemetry::Gauge;

use crate::calls::error::{CallCause, FailedCall};
use crate::calls::explanation::Explanation;
use crate::calls::metrics::CalleeMetrics;
use crate::calls::policy::Policy;

/// The minimum time between two warnings about the limits of one callee.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// What all calls to one callee under one policy share, apart from the instances.
pub(super) struct Protection {
    pub(super) callee: Arc<str>,
    pub(super) policy: Policy,
    pub(super) metrics: CalleeMetrics,
    pub(super) clock: Arc<dyn Clock>,
    limits: Mutex<CallLimits>,
}

/// The breaker's permit for a call in progress. Dropping it reports the call as cancelled.
pub(super) struct Admission<'a> {
    protection: &'a Protection,
    permit: Option<Permit>,
    started: Timestamp,
}

struct CallLimits {
    bulkhead: Bulkhead,
    breaker: Breaker,
    limiter: Option<RateLimiter>,
    budget: RetryBudget,
    rng: Prng,
    next_warning: Timestamp,
}

impl Protection {
    pub(super) fn new(
        callee: Arc<str>,
        policy: Policy,
        metrics: CalleeMetrics,
        clock: Arc<dyn Clock>,
        seed: u64,
    ) -> Self {
        let mut breaker = policy.breaker.unwrap_or_default();
        // A call that ends by its deadline must not count as lost.
        breaker.trial_timeout = breaker.trial_timeout.max(policy.deadline + Duration::from_secs(1));
        let limits = Mutex::new(CallLimits {
            bulkhead: Bulkhead::new(policy.max_concurrent),
            breaker: Breaker::new(breaker),
            limiter: policy.rate_limit.map(|(calls, period, burst)| RateLimiter::new(calls, period, burst)),
            budget: RetryBudget::new(policy.budget),
            rng: Prng::new(seed),
            next_warning: Timestamp::ZERO,
        });
        Self { callee, policy, metrics, clock, limits }
    }

    /// Admits a call, which has to [`release`](Self::release) its place. A refused call takes nothing from any limit.
    pub(super) fn admit<E>(&self) -> Result<(Admission<'_>, Pauses), FailedCall<E>> {
        let (now, mut limits) = (self.clock.now(), self.limits.lock());
        match self.acquire(&mut limits, now) {
            Ok(permit) => {
                limits.budget.deposit(now);
                self.metrics.in_progress.inc();
                let pauses = self.policy.backoff.pauses(limits.rng.next_u64());
                Ok((Admission { protection: self, permit: Some(permit), started: now }, pauses))
            }
            Err((cause, retry_after)) => {
                self.metrics.result(Err(cause)).inc();
                if cause != CallCause::BreakerOpen && limits.is_warning_due(now) {
                    tracing::warn!(callee = %self.callee, %cause, "calls are refused");
                }
                Err(FailedCall::refused(self.callee.clone(), cause, retry_after))
            }
        }
    }

    /// Frees a place in the bulkhead.
    pub(super) fn release(&self) {
        self.limits.lock().bulkhead.release();
        self.metrics.in_progress.dec();
    }

    /// Whether the breaker opens only while no call gets an answer.
    pub(super) fn is_for_outages(&self) -> bool {
        self.policy.breaker.is_some_and(|breaker| breaker.outage_after.is_some())
    }

    /// Takes a retry from the budget and the rate limit, unless the breaker has opened meanwhile.
    pub(super) fn admit_retry(&self) -> bool {
        let (now, mut limits) = (self.clock.now(), self.limits.lock());
        let has_budget = limits.budget.balance(now) > 0;
        if !has_budget && limits.is_warning_due(now) {
            tracing::warn!(callee = %self.callee, "failed calls are not repeated: the retry budget is spent");
        }
        let is_admitted = has_budget
            && !matches!(limits.breaker.state(), BreakerState::Open(_))
            && limits.acquire_rate(now).is_ok()
            && limits.budget.try_withdraw(now);
        if is_admitted { &self.metrics.retries_made } else { &self.metrics.retries_refused }.inc();
        is_admitted
    }

    /// The present state, without instances.
    pub(super) fn explain(&self) -> Explanation {
        let (now, mut limits) = (self.clock.now(), self.limits.lock());
        self.with_breaker(&mut limits, |breaker| breaker.advance(now));
        Explanation {
            callee: self.callee.to_string(),
            breaker: limits.breaker.state(),
            in_progress: limits.bulkhead.in_progress(),
            retries_left: limits.budget.balance(now),
            instances: Vec::new(),
        }
    }

    fn acquire(
        &self,
        limits: &mut CallLimits,
        now: Timestamp,
    ) -> Result<Permit, (CallCause, Option<Duration>)> {
        let permit = self.with_breaker(limits, |breaker| breaker.acquire(now));
        let permit = permit.map_err(|wait| (CallCause::BreakerOpen, Some(wait)))?;
        let refusal = if !limits.bulkhead.try_acquire() {
            (CallCause::BulkheadFull, None)
        } else if let Err(wait) = limits.acquire_rate(now) {
            limits.bulkhead.release();
            (CallCause::RateLimited, Some(wait))
        } else {
            return Ok(permit);
        };
        limits.breaker.report(now, permit, CallResult::Cancelled);
        Err(refusal)
    }

    /// Runs an operation of the breaker, and logs and counts its change of state.
    fn with_breaker<T>(&self, limits: &mut CallLimits, operation: impl FnOnce(&mut Breaker) -> T) -> T {
        let before = limits.breaker.state();
        let result = operation(&mut limits.breaker);
        if limits.breaker.state() != before {
            self.record_change(before, limits.breaker.state());
        }
        result
    }

    #[cold]
    fn record_change(&self, before: BreakerState, after: BreakerState) {
        self.gauge_of(before).map(Gauge::dec);
        self.gauge_of(after).map(Gauge::inc);
        // Such a breaker has trials ten times a second.
        if self.is_for_outages() && ![before, after].contains(&BreakerState::Closed) {
            return;
        }
        if let BreakerState::Open(cause) = after {
            self.metrics.openings.inc();
            tracing::warn!(callee = %self.callee, %cause, "a circuit breaker has opened");
        } else {
            tracing::info!(callee = %self.callee, "a circuit breaker is {after}");
        }
    }

    const fn gauge_of(&self, state: BreakerState) -> Option<&Gauge> {
        match state {
            BreakerState::Open(_) => Some(&self.metrics.open),
            BreakerState::HalfOpen => Some(&self.metrics.half_open),
            _ => None,
        }
    }
}

impl Drop for Protection {
    fn drop(&mut self) {
        let state = self.limits.get_mut().breaker.state();
        self.gauge_of(state).map(Gauge::dec);
    }
}

impl CallLimits {
    fn acquire_rate(&mut self, now: Timestamp) -> Result<(), Duration> {
        self.limiter.as_mut().map_or(Ok(()), |limiter| limiter.acquire(now))
    }

    fn is_warning_due(&mut self, now: Timestamp) -> bool {
        let is_due = now >= self.next_warning;
        if is_due {
            self.next_warning = now.after(WARNING_INTERVAL);
        }
        is_due
    }
}

impl Admission<'_> {
    /// Ends the call. `result` is for the metrics, and `for_breaker` says what it shows about the callee.
    pub(super) fn finish(mut self, result: Result<(), CallCause>, for_breaker: CallResult) {
        self.protection.metrics.result(result).inc();
        self.report(for_breaker);
    }

    fn report(&mut self, result: CallResult) {
        let Some(permit) = self.permit.take() else { return };
        let (now, mut limits) = (self.protection.clock.now(), self.protection.limits.lock());
        self.protection.metrics.duration.observe(now.since(self.started).as_secs_f64());
        self.protection.with_breaker(&mut limits, |breaker| breaker.report(now, permit, result));
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        if self.permit.is_some() {
            self.protection.metrics.cancelled().inc();
            self.report(CallResult::Cancelled);
        }
    }
}
