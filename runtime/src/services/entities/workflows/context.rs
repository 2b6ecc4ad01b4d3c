//! [`Workflow`]: the steps that a workflow's function can take.

use std::any::{Any, type_name};
use std::future::{pending, poll_fn};
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::FutureExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use crate::actor::{Accepts, Invocation, RemoteMessage, number_of};
use crate::scope::{AnyNode, DecodeGuard};
use crate::services::entities::entity::{Entity, Live, checked_name, id_of, kind_of, millis, stored};
use crate::services::entities::persistence::outbox::OutboxMessage;
use crate::services::entities::persistence::side_records::{LABEL_RULE, is_label};
use crate::services::entities::workflows::error::{CallError, StepError};
use crate::services::entities::workflows::history::StepResult;
use crate::services::entities::workflows::options::RetryPolicy;
use crate::services::entities::workflows::pending::{
    ChangeFn, PendingStep, SharedScope, StepAction, StepPhase, StepPolicy, StepTimer, StepTrace,
};
use crate::telemetry::{TraceContext, TraceSpan};
use crate::wire::{DecodeError, Decoder, decode};

/// A running workflow of an entity of type `E`. Each step has a name of its own, and its result is stored under that name.
///
/// After a failover or a long wait the function runs again from its start, and finished steps give their stored results in their original order.
/// So code between steps may depend only on arguments and results. Read `docs/guide/workflows.md` before you join or select steps.
///
/// ```
/// use std::time::Duration;
/// use synod::prelude::*;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Order {
///     is_approved: bool,
/// }
///
/// #[entity("order")]
/// impl Order {
///     fn apply(&mut self, is_approved: bool) {
///         self.is_approved = is_approved;
///     }
///
///     pub async fn review(flow: Workflow<Self>) -> Result<(), StepError> {
///         let verdict = flow.signal("verdict", Duration::from_secs(86_400)).await?;
///         flow.change("record", move |order| order.persist(verdict == Some(true))).await
///     }
/// }
///
/// async fn approve(order: OrderRef) -> Result<(), Box<dyn std::error::Error>> {
///     order.review().start("first").await?;
///     Ok(order.workflow::<OrderReview>("first").signal("verdict", true).await?)
/// }
/// ```
pub struct Workflow<E> {
    scope: SharedScope,
    policy: StepPolicy,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Workflow<E> {
    /// Changes or reads the entity, exactly once. Events, sends and the result are stored together.
    ///
    /// # Errors
    /// The workflow was cancelled, or the retry policy gave up on a closure that panics. The entity is unchanged.
    pub async fn change<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        change: impl FnOnce(&mut Live<'_, E>) -> T + 'static,
    ) -> Result<T, StepError> {
        let change: ChangeFn = Box::new(move |state, turn| {
            let state = state.downcast_mut().expect("a workflow is of its entity's kind");
            stored(&change(&mut Live { state, turn })).map(|(bytes, _)| bytes)
        });
        self.enter(name.into(), StepAction::Change(Some(change))).value().await
    }

    /// Sends another entity a message and gives its answer. The message takes effect exactly once.
    ///
    /// # Errors
    /// The workflow was cancelled, or the retry policy gave up on an entity that cannot handle the message.
    pub async fn ask<I: Accepts<M>, M: RemoteMessage>(
        &self,
        name: impl Into<String>,
        invocation: Invocation<I, M>,
    ) -> Result<M::Result, StepError> {
        let (name, to) = (name.into(), invocation.to.entity_name().map(|to| &**to));
        let body = stored(&invocation.message).map_err(|cause| format!("its message fails: {cause}"));
        let to = to.map_or(Err("only entities are asked: reach an actor in a call".to_owned()), |to| {
            checked_name(kind_of(to), id_of(to))
        });
        match to.and_then(|to| Ok(OutboxMessage { to, message: number_of(M::ID), body: body?.0 })) {
            Ok(message) => self.enter(name, StepAction::Ask(message)).value().await,
            Err(reason) => pause(&self.scope, &name, &reason).await,
        }
    }

    /// Calls anything outside, at least once. Each attempt gets the same idempotency key, of 32 hexadecimal digits.
    ///
    /// The first attempt begins when all earlier results are committed. Attempts run on the shard's thread, so they must not block.
    ///
    /// # Errors
    /// The workflow was cancelled, an attempt failed permanently, or the retry policy gave up.
    pub async fn call<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        mut attempt: impl AsyncFnMut(String) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        let step = self.enter(name.into(), StepAction::Call);
        while let Some(_permit) = step.next_attempt().await {
            let key = self.scope.name.key(&step.name);
            let running = pin!(AssertUnwindSafe(async { attempt(key).await }).catch_unwind());
            let span = self.scope.span_of(&step.name);
            let running = TraceSpan::around(span.as_ref(), running);
            step.attempted(match timeout(self.policy.retry.timeout, running).await {
                Ok(Ok(Ok(value))) => stored(&value)
                    .map(|(bytes, _)| bytes)
                    .map_err(|cause| CallError::permanent(format!("its result cannot be stored: {cause}"))),
                Ok(Ok(Err(error))) => Err(error),
                Ok(Err(_panic)) => Err(CallError::retry("it panicked")),
                Err(_late) => {
                    Err(CallError::retry(format!("no result within {:?}", self.policy.retry.timeout)))
                }
            });
        }
        step.value().await
    }

    /// Waits for at least this long. Time in which the shard has no host does not count.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn sleep(&self, name: impl Into<String>, duration: Duration) -> Result<(), StepError> {
        let timer = StepTimer::After(millis(duration));
        self.enter(name.into(), StepAction::Sleep(timer)).result().await.map(drop)
    }

    /// Waits until a date on the host's clock.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn sleep_until(&self, name: impl Into<String>, date: SystemTime) -> Result<(), StepError> {
        let timer = StepTimer::At(millis(date.duration_since(UNIX_EPOCH).unwrap_or_default()));
        self.enter(name.into(), StepAction::Sleep(timer)).result().await.map(drop)
    }

    /// Waits for the signal of this name, which may have come earlier. Gives `None` after the deadline. A signal of another type is dropped.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn signal<T: DeserializeOwned>(
        &self,
        name: impl Into<String>,
        deadline: Duration,
    ) -> Result<Option<T>, StepError> {
        let check =
            |bytes: &Bytes| decode_foreign::<T>(Arc::new(()), bytes).map(drop).map_err(|it| it.to_string());
        let step = self.enter(name.into(), StepAction::Signal(StepTimer::After(millis(deadline)), check));
        let bytes = step.result().await?;
        Ok(if bytes.is_empty() { None } else { Some(step.decoded(&bytes).await) })
    }
}

impl<E> Workflow<E> {
    /// The same workflow, whose steps have this retry policy.
    #[must_use]
    pub fn with_retry(&self, retry: RetryPolicy) -> Self {
        Self { policy: StepPolicy { retry, ..self.policy }, ..self.clone() }
    }

    /// The same workflow, whose steps never get a cancel. Compensate with it, because a cancel may come while you do.
    #[must_use]
    pub fn without_cancel(&self) -> Self {
        Self { policy: StepPolicy { takes_cancel: false, ..self.policy }, ..self.clone() }
    }

    /// The id under which the caller started it.
    #[must_use]
    pub fn id(&self) -> &str {
        self.scope.name.id()
    }

    /// The id of its entity.
    #[must_use]
    pub fn entity_id(&self) -> &str {
        id_of(self.scope.name.entity())
    }

    /// The settings of this type, as [`Live::settings`] gives them. They may differ at a replay, so use them only inside steps.
    ///
    /// # Panics
    /// If the host has none.
    #[must_use]
    pub fn settings<T: Any + Send + Sync>(&self) -> Arc<T> {
        self.scope.settings.expect()
    }

    pub(crate) fn new(scope: SharedScope) -> Self {
        Self { policy: StepPolicy { retry: scope.retry, takes_cancel: true }, scope, entity: PhantomData }
    }

    fn enter(&self, name: String, action: StepAction) -> AwaitedStep<'_> {
        AwaitedStep::enter(&self.scope, name, action, self.policy)
    }
}

impl<E> Clone for Workflow<E> {
    fn clone(&self) -> Self {
        Self { scope: self.scope.clone(), policy: self.policy, entity: PhantomData }
    }
}

/// A step for as long as the function awaits it.
struct AwaitedStep<'a> {
    scope: &'a SharedScope,
    name: String,
}

impl<'a> AwaitedStep<'a> {
    fn enter(scope: &'a SharedScope, name: String, action: StepAction, policy: StepPolicy) -> Self {
        let mut steps = scope.steps.borrow_mut();
        if !is_label(&name) {
            steps.fault.get_or_insert(format!("a step's name has {LABEL_RULE}, unlike {name:?}"));
        } else if steps.released.contains(&name) || steps.by_name.contains_key(&name) {
            steps.fault.get_or_insert(format!("two steps are called {name:?}: in a loop, add the index"));
        } else {
            steps.entered += 1;
            let (number, reached_at, phase) = (steps.entered, steps.position, StepPhase::Idle);
            let trace = TraceContext::current().map(|parent| Box::new(StepTrace::Entered(parent)));
            let step = PendingStep { number, reached_at, action, policy, phase, waker: None, trace };
            steps.by_name.insert(name.clone(), step);
            steps.changed.push(name.clone());
        }
        Self { scope, name }
    }

    /// Waits until `find` finds something in the step's phase. After a fault that never happens.
    async fn until<T>(&self, find: impl Fn(&StepPhase) -> Option<T>) -> T {
        poll_fn(|context| {
            let steps = &mut *self.scope.steps.borrow_mut();
            let step = steps.by_name.get_mut(&self.name).filter(|_| steps.fault.is_none());
            let Some(step) = step else { return Poll::Pending };
            step.waker = Some(context.waker().clone());
            find(&step.phase).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    async fn result(&self) -> StepResult {
        self.until(|phase| if let StepPhase::Released(result) = phase { Some(result.clone()) } else { None })
            .await
    }

    async fn value<T: DeserializeOwned>(self) -> Result<T, StepError> {
        Ok(self.decoded(&self.result().await?).await)
    }

    async fn decoded<T: DeserializeOwned>(&self, bytes: &[u8]) -> T {
        let mut node = Some(self.scope.node.clone());
        let bound = DecodeGuard::enter(&mut node, None);
        let value = decode(bytes, usize::MAX);
        drop(bound);
        match value {
            Ok(value) => value,
            Err(error) => {
                let reason = format!("its stored result is no {}: {error}", type_name::<T>());
                pause(self.scope, &self.name, &reason).await
            }
        }
    }

    /// Waits until an attempt may begin. `None` once the step has a result.
    async fn next_attempt(&self) -> Option<SemaphorePermit<'a>> {
        let allowed = || self.until(|phase| (*phase == StepPhase::Allowed).then_some(()));
        let permit = async {
            allowed().await;
            let permit = self.scope.calls.acquire().await.expect("the semaphore is never closed");
            // The step may have received a cancel meanwhile.
            allowed().await;
            permit
        };
        let permit = tokio::select! {
            biased;
            _ = self.result() => return None,
            permit = permit => permit,
        };
        self.set_phase(StepPhase::Running);
        Some(permit)
    }

    fn attempted(&self, result: Result<Bytes, CallError>) {
        self.set_phase(StepPhase::Attempted(result));
        self.scope.steps.borrow_mut().changed.push(self.name.clone());
    }

    fn set_phase(&self, phase: StepPhase) {
        if let Some(step) = self.scope.steps.borrow_mut().by_name.get_mut(&self.name) {
            step.phase = phase;
        }
    }
}

impl Drop for AwaitedStep<'_> {
    fn drop(&mut self) {
        // The step's closure is dropped after the borrow, because it may hold anything.
        let step = self.scope.steps.borrow_mut().by_name.remove(&self.name);
        if step.is_some_and(|step| matches!(step.phase, StepPhase::Running | StepPhase::Attempted(_))) {
            // The function may enter the call again.
            self.scope.steps.borrow_mut().doubtful_before = u64::MAX;
        }
    }
}

/// Decodes what a client may have sent. A `Deserialize` that panics or takes more than 32 MiB fails, and the shard goes on.
pub(crate) fn decode_foreign<T: DeserializeOwned>(node: AnyNode, bytes: &Bytes) -> Result<T, DecodeError> {
    Decoder::new(node).decode_guarded(bytes, 4 << 20)
}

/// Pauses the workflow, which drops its function.
async fn pause<T>(scope: &SharedScope, step: &str, reason: &str) -> T {
    scope.steps.borrow_mut().fault.get_or_insert(format!("step {step:?}: {reason}"));
    pending().await
}
