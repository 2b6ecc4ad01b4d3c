//! [`Callee::run`]: one call, from its admission over its attempts to its result.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::internal::actors::retry::{Resolver, Retry};
use synod::protocols::balance::{Pick, PickOutcome};
use synod::protocols::resilience::CallResult;
use tokio::time::{Instant, sleep, timeout_at};

use crate::calls::error::{CallCause, FailedCall, Failure, FailureKind};
use crate::calls::explanation::Explanation;
use crate::calls::policy::CallOptions;
use crate::calls::pool::{Callable, Chosen, InstancePool};
use crate::calls::protection::Protection;

/// The timeout of an attempt counts only if the attempt had its usual time divided by this.
/// Otherwise callers with little time left could eject healthy instances.
const FAIR_TIME_DIVISOR: u32 = 10;

/// A call's place in the bulkhead, and its load on its instance. Dropping it frees both.
#[must_use]
pub struct CallSlot {
    callee: Arc<Callee>,
    /// Of the attempt that succeeded.
    pick: Option<Pick>,
}

/// The shared state behind all clients with one name, kind and policy.
pub(super) struct Callee {
    pub(super) protection: Arc<Protection>,
    /// `None` for a dependency.
    pub(super) pool: Option<InstancePool>,
}

/// What one attempt is given.
pub(super) struct AttemptPlan {
    pub(super) until: Instant,
    choice: Option<(Arc<Callable>, Pick)>,
}

/// The resolver of one call.
struct CallResolver<'a> {
    callee: &'a Callee,
    hash_key: Option<u64>,
    pinned: Option<u64>,
    attempts: u32,
    avoid: Option<u64>,
}

/// The last attempt that failed.
struct LastFailure<E> {
    attempts: u32,
    error: Option<E>,
    callable: Option<Arc<Callable>>,
    was_last_resort: bool,
    for_breaker: CallResult,
}

impl Callee {
    /// Makes a call. The future of `send` has to end by [`AttemptPlan::until`].
    pub(super) async fn run<T, E, F: Future<Output = Result<T, Failure<E>>>>(
        self: &Arc<Self>,
        options: CallOptions,
        mut send: impl FnMut(AttemptPlan) -> F,
    ) -> Result<(T, CallSlot), FailedCall<E>> {
        let Protection { callee, policy, .. } = &*self.protection;
        let (admission, pauses) = self.protection.admit().map_err(|refusal| self.explained(refusal))?;
        let mut slot = CallSlot { callee: self.clone(), pick: None };
        let deadline = options.deadline.map_or(policy.deadline, |it| it.min(policy.deadline));
        let until = Instant::now() + deadline;
        let retry = match Retry::new(until, pauses) {
            retry if options.is_repeatable && policy.attempts > 1 => retry.repeatable(),
            retry => retry,
        };
        let attempt_time = |deadline: Duration| policy.attempt_timeout.unwrap_or(deadline).min(deadline);
        let (time, usual_time) = (attempt_time(deadline), attempt_time(policy.deadline));
        let last = Mutex::new(LastFailure::none());
        let resolver = CallResolver {
            callee: self,
            hash_key: options.hash_key,
            pinned: options.pinned,
            attempts: 0,
            avoid: None,
        };
        let attempts = retry.run(resolver, |(chosen, now): (Option<Chosen<'_>>, Instant)| {
            let until = until.min(now + time);
            let choice = chosen.as_ref().map(|chosen| (chosen.callable.clone(), chosen.pick));
            let is_fair = until - now >= usual_time / FAIR_TIME_DIVISOR;
            let timeout_counts_as = if is_fair { PickOutcome::Failure } else { PickOutcome::Cancelled };
            observe(self, send(AttemptPlan { until, choice }), chosen, timeout_counts_as, &last)
        });
        let kind = match attempts.await {
            Ok((answer, pick)) => {
                slot.pick = pick;
                admission.finish(Ok(()), CallResult::Success);
                return Ok((answer, slot));
            }
            Err(kind) => kind,
        };
        let LastFailure { attempts, error, callable, was_last_resort, for_breaker } = last.into_inner();
        let cause = if was_last_resort { CallCause::AllUnhealthy } else { kind.cause };
        admission.finish(Err(cause), for_breaker);
        let (outcome, instance) = (kind.outcome, callable.map(|it| Arc::from(it.instance.id.as_str())));
        tracing::debug!(%callee, %cause, ?outcome, attempts, ?instance, "a call has failed");
        Err(FailedCall {
            callee: callee.clone(),
            cause,
            outcome,
            attempts,
            instance,
            error,
            retry_after: None,
        })
    }

    pub(super) fn explain(&self) -> Explanation {
        let instances = self.pool.as_ref().map(InstancePool::explain).unwrap_or_default();
        Explanation { instances, ..self.protection.explain() }
    }

    /// If the registry shows why the breaker is open, the error gives that cause.
    fn explained<E>(&self, refusal: FailedCall<E>) -> FailedCall<E> {
        let pool = self.pool.as_ref().filter(|_| refusal.cause == CallCause::BreakerOpen);
        FailedCall { cause: pool.and_then(InstancePool::outage).unwrap_or(refusal.cause), ..refusal }
    }
}

impl CallSlot {
    /// Reports that the answer was a refusal, or that its body broke off.
    ///
    /// An instance with more such answers than the others gets at most its share of the calls, however fast it is.
    pub fn report_useless(&self) {
        if let Some((pool, pick)) = self.callee.pool.as_ref().zip(self.pick) {
            pool.report_useless(pick);
        }
    }
}

impl Drop for CallSlot {
    fn drop(&mut self) {
        self.callee.protection.release();
        if let Some((pool, pick)) = self.callee.pool.as_ref().zip(self.pick) {
            pool.release(pick);
        }
    }
}

impl fmt::Debug for CallSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CallSlot").field(&self.callee.protection.callee).finish()
    }
}

impl AttemptPlan {
    pub(super) fn into_choice(self) -> (Arc<Callable>, Pick) {
        self.choice.expect("the client of a service has a pool, which chose an instance")
    }
}

/// Drops an attempt that has no result by `until`.
pub(super) async fn limited<T, E>(
    until: Instant,
    attempt: impl Future<Output = Result<T, Failure<E>>>,
) -> Result<T, Failure<E>> {
    timeout_at(until, attempt).await.unwrap_or_else(|_late| Err(Failure::timeout()))
}

/// Awaits one attempt, and tells the balancer how it ended.
async fn observe<T, E>(
    callee: &Callee,
    attempt: impl Future<Output = Result<T, Failure<E>>>,
    mut chosen: Option<Chosen<'_>>,
    timeout_counts_as: PickOutcome,
    last: &Mutex<LastFailure<E>>,
) -> Result<(T, Option<Pick>), FailureKind> {
    let result = attempt.await;
    let outcome = match result.as_ref().map_err(|failure| failure.kind) {
        Err(kind) if kind.is_error_answer && !kind.is_callers_fault => PickOutcome::ErrorAnswer,
        Ok(_) | Err(FailureKind { cause: CallCause::Answer, .. }) => PickOutcome::Success,
        Err(FailureKind { cause: CallCause::Timeout, .. }) => timeout_counts_as,
        Err(kind) if kind.is_callers_fault => PickOutcome::Cancelled,
        Err(_) => PickOutcome::Failure,
    };
    let is_out = chosen.as_mut().is_some_and(|chosen| chosen.report(outcome));
    let pick = chosen.as_ref().map(|chosen| chosen.pick);
    result.map(|answer| (answer, pick)).map_err(|Failure { error, kind }| {
        if let (PickOutcome::Success, Some(pool), Some(pick)) = (outcome, &callee.pool, pick) {
            pool.report_useless(pick);
            pool.release(pick);
        }
        let is_tolerated = kind.cause == CallCause::Answer || callee.protection.is_for_outages();
        let for_breaker = match outcome {
            PickOutcome::Success => CallResult::Success,
            PickOutcome::ErrorAnswer if is_tolerated => CallResult::Success,
            // The many calls that wait at one stalled instance must not open the breaker for the healthy ones.
            PickOutcome::Failure | PickOutcome::ErrorAnswer if !is_out => CallResult::Failure,
            _ => CallResult::Cancelled,
        };
        let was_last_resort =
            kind.cause != CallCause::Answer && chosen.as_ref().is_some_and(|it| it.is_last_resort);
        let (mut last, callable) = (last.lock(), chosen.as_ref().map(|it| it.callable.clone()));
        *last = LastFailure { attempts: last.attempts + 1, error, callable, was_last_resort, for_breaker };
        kind
    })
}

impl<E> LastFailure<E> {
    const fn none() -> Self {
        Self {
            attempts: 0,
            error: None,
            callable: None,
            was_last_resort: false,
            for_breaker: CallResult::Cancelled,
        }
    }
}

impl<'a> Resolver<FailureKind> for CallResolver<'a> {
    /// The instance, and the start of the attempt.
    type Target = (Option<Chosen<'a>>, Instant);

    async fn resolve(&mut self, until: Instant) -> Result<Self::Target, FailureKind> {
        let chosen = match &self.callee.pool {
            Some(pool) => Some(self.choose(pool, until).await.map_err(FailureKind::refused)?),
            None => None,
        };
        let now = Instant::now();
        if now >= until {
            return Err(FailureKind::refused(CallCause::Timeout));
        }
        self.attempts += 1;
        // Only the last instance is avoided, so further attempts with the key would alternate between two.
        self.hash_key = self.hash_key.filter(|_| self.attempts < 2);
        self.avoid = chosen.as_ref().map(|chosen| chosen.pick.key);
        Ok((chosen, now))
    }

    async fn wait(&mut self, pause: Duration, until: Instant) -> bool {
        let protection = &self.callee.protection;
        if self.attempts >= protection.policy.attempts || Instant::now() + pause >= until {
            return false;
        }
        sleep(pause).await;
        protection.admit_retry()
    }
}

impl<'a> CallResolver<'a> {
    /// An empty list means nothing until the node has read the registry, so the call waits for that.
    async fn choose(&self, pool: &'a InstancePool, until: Instant) -> Result<Chosen<'a>, CallCause> {
        if let Some(key) = self.pinned.filter(|_| self.attempts == 0)
            && let Some(chosen) = pool.choose_pinned(self.hash_key, key)
        {
            return Ok(chosen);
        }
        if let Ok(chosen) = pool.choose(self.hash_key, self.avoid) {
            return Ok(chosen);
        }
        if let Some(registry) = &pool.registry {
            timeout_at(until, registry.synced()).await.map_err(|_late| CallCause::NotSynced)?;
        }
        pool.choose(self.hash_key, self.avoid)
    }
}
