//! [`Workflow`]: the steps that a workflow's function can take.

use std::any::{Any, type_name};
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::{Accepts, Invocation, RemoteMessage, number_of};
use synod_actors::entity_name::{checked_name, id_of, kind_of};
use synod_wire::error::Cause;
use synod_wire::scope::{AnyNode, DecodeRefusals};
use synod_wire::{DecodeError, Decoder, StructFinder, check_arguments, decode_any_json};

use crate::model::entity::{Entity, EntityTurn, Live, millis, stored};
use crate::model::error_answer::{is_error, is_result};
use crate::model::settings::EntitySettings;
use crate::model::stored_schema::declared::{check_states, upgraded};
use crate::model::workflow_steps::attempt::CallAttempt;
use crate::model::workflow_steps::awaited::{AwaitedStep, pause};
use crate::model::workflow_steps::call_permit::KeyedLimit;
use crate::model::workflow_steps::error::{CallError, StepError};
use crate::model::workflow_steps::options::RetryPolicy;
use crate::model::workflow_steps::outside_call::OutsideCall;
use crate::model::workflow_steps::pending::{
    CancelMode, ChangeFn, SharedScope, StepAction, StepPolicy, StepTimer,
};
use crate::persistence::outbox::OutboxMessage;

/// A running workflow of an entity of type `E`. Each step has a name of its own, and its result is stored under that name.
///
/// After a failover or a long wait the function runs again from its start, and finished steps give their stored results in their original order.
/// So code between steps may depend only on arguments and results. Steps can be joined and raced, and a race keeps its winner.
///
/// A cancel spares the changes, asks and transactions that directly follow a finished call. Once the function has got the cancel,
/// a further step with an effect pauses the workflow, unless it is one of [`Workflow::without_cancel`] or [`Workflow::strict`].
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
    pub(crate) scope: SharedScope,
    pub(crate) policy: StepPolicy,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Workflow<E> {
    /// Changes or reads the entity, exactly once. Events, sends and the result are stored together.
    ///
    /// A closure that returns `Err` changes nothing.
    ///
    /// # Errors
    /// The workflow was cancelled, or the retry policy gave up on a closure that panics. The entity is unchanged.
    pub async fn change<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        change: impl FnOnce(&mut Live<'_, E>) -> T + 'static,
    ) -> Result<T, StepError> {
        let is_strict = self.scope.is_strict;
        let change: ChangeFn = Box::new(move |state, turn| run_change(change, is_strict, state, turn));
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
    /// An attempt is cut off after the [`RetryPolicy::timeout`], by default 60 s. A cancel waits for it, unless the call is [`Workflow::interruptible`].
    ///
    /// # Errors
    /// The workflow was cancelled, an attempt failed permanently, or the retry policy gave up.
    pub async fn call<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        attempt: impl AsyncFnMut(String) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        self.outside_call(None).with_key(name.into(), attempt).await
    }

    /// As [`Workflow::call`], and each attempt also gets its node, and can store its progress with `flow.progress`.
    ///
    /// # Errors
    /// The workflow was cancelled, an attempt failed permanently, or the retry policy gave up.
    pub async fn call_with<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        attempt: impl AsyncFnMut(CallAttempt) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        self.outside_call(None).with_attempt(name.into(), attempt).await
    }

    /// Waits for at least this long. Time in which the shard has no host does not count.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn sleep(&self, name: impl Into<String>, duration: Duration) -> Result<(), StepError> {
        let timer = StepTimer::After(millis(duration));
        self.enter(name.into(), StepAction::Sleep(timer)).result().await.map(drop)
    }

    /// Waits until a date on the host's clock, also if that clock is set meanwhile.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn sleep_until(&self, name: impl Into<String>, date: SystemTime) -> Result<(), StepError> {
        let timer = StepTimer::At(millis(date.duration_since(UNIX_EPOCH).unwrap_or_default()));
        self.enter(name.into(), StepAction::Sleep(timer)).result().await.map(drop)
    }

    /// Waits for the signal of this name, which may have come earlier. Gives `None` after the deadline. A value of another type never counts.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn signal<T: DeserializeOwned>(
        &self,
        name: impl Into<String>,
        deadline: Duration,
    ) -> Result<Option<T>, StepError> {
        let check = |settings: &EntitySettings, bytes: &Bytes| -> Result<(), String> {
            let bytes = &*upgraded(settings, bytes, StructFinder::of::<T>())?;
            if check_arguments::<T>(bytes).and(decode_any_json::<T>(bytes))?.is_none() {
                decode_foreign::<T>(Arc::new(()), bytes).map_err(|it| it.to_string())?;
            }
            check_states(settings, bytes, StructFinder::of::<T>())
        };
        let (timer, finder) = (StepTimer::After(millis(deadline)), StructFinder::of::<T>());
        let step =
            self.enter(name.into(), StepAction::Signal(timer, self.scope.settings.clone(), check, finder));
        let bytes = step.upgraded_result(finder).await?;
        if let Err(reason) = check_states(&self.scope.settings, &bytes, finder) {
            pause::<()>(&self.scope, &step.name, &reason).await;
        }
        if let Some(value) = step.signalled(&bytes) {
            return Ok(Some(value));
        }
        Ok(if bytes.is_empty() { None } else { Some(step.decoded(&bytes, DecodeRefusals::CALLERS).await) })
    }
}

impl<E> Workflow<E> {
    /// The same workflow, whose steps have this retry policy.
    #[must_use]
    pub fn with_retry(&self, retry: RetryPolicy) -> Self {
        Self { policy: StepPolicy { retry, ..self.policy }, ..self.clone() }
    }

    /// The same workflow, all of whose steps fail after a cancel. Compensate with [`Workflow::without_cancel`].
    ///
    /// Its steps never pause the workflow for a cancel, and those that directly follow a call fail too.
    #[must_use]
    pub fn strict(&self) -> Self {
        Self { policy: StepPolicy { cancel: CancelMode::Strict, ..self.policy }, ..self.clone() }
    }

    /// As [`Workflow::strict`], and a cancel also ends a running call: it drops the attempt's future, and no host begins another attempt.
    ///
    /// The call then fails with an unknown outcome, and you never get its result. Asks, transactions and children still finish first.
    #[must_use]
    pub fn interruptible(&self) -> Self {
        Self { policy: StepPolicy { cancel: CancelMode::Interrupting, ..self.policy }, ..self.clone() }
    }

    /// The same workflow, whose steps never get a cancel. Compensate with it, because a cancel may come while you do.
    #[must_use]
    pub fn without_cancel(&self) -> Self {
        Self { policy: StepPolicy { cancel: CancelMode::Never, ..self.policy }, ..self.clone() }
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
        Self { policy: StepPolicy { retry: scope.retry, cancel: scope.cancel }, scope, entity: PhantomData }
    }

    pub(crate) const fn outside_call<'a>(&'a self, limit: Option<&'a KeyedLimit>) -> OutsideCall<'a> {
        OutsideCall { scope: &self.scope, policy: self.policy, limit }
    }

    pub(crate) fn enter(&self, name: String, action: StepAction) -> AwaitedStep<'_> {
        AwaitedStep::enter(&self.scope, name, action, self.policy)
    }
}

impl<E> Clone for Workflow<E> {
    fn clone(&self) -> Self {
        Self { scope: self.scope.clone(), policy: self.policy, entity: PhantomData }
    }
}

/// Runs a closure of the program on its entity, and encodes the result.
pub(crate) fn run_change<E: Entity, T: Serialize + DeserializeOwned>(
    change: impl FnOnce(&mut Live<'_, E>) -> T,
    is_strict: bool,
    state: &mut dyn Any,
    turn: &mut EntityTurn,
) -> Result<Bytes, Cause> {
    let state = state.downcast_mut().expect("a workflow is of its entity's kind");
    let (result, _) = stored(&change(&mut Live { state, turn }))?;
    turn.is_refused = is_strict && is_result(type_name::<T>()) && is_error(&result);
    Ok(result)
}

/// Decodes what a client may have sent. A `Deserialize` that panics or takes more than 32 MiB fails, and the shard goes on.
pub(crate) fn decode_foreign<T: DeserializeOwned>(node: AnyNode, bytes: &Bytes) -> Result<T, DecodeError> {
    Decoder::new(node).decode_guarded(bytes, 4 << 20)
}
