//! The typed calls that start a workflow and follow it.

use std::borrow::Cow;
use std::fmt::Display;
use std::marker::PhantomData;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use synod_actors::actor::{ActorRef, Interface, RemoteMessage};
use synod_actors::entity_name::{EntityName, id_of, kind_of, name_of};
use synod_wire::Decoder;
use synod_wire::error::{AskError, Cause};

use crate::features::workflows::execution::VALUE_BYTES_MAX;
use crate::features::workflows::handle::{RawWorkflow, WorkflowStatus};
use crate::messages::workflows::{WorkflowOperation, request_to};
use crate::model::entity::{Entity, EntityTurn, Live, encoded, stored};
use crate::model::workflow_steps::error::WorkflowError;
use crate::persistence::change::EntityAction;
use crate::persistence::side_records::is_label;

/// A workflow with its entity and arguments, which has not started. The client of an entity gives it for each `async fn`.
#[must_use = "nothing starts before `start`, `run` or `send`"]
pub struct WorkflowCall<I, M> {
    pub(crate) to: ActorRef<I>,
    pub(crate) message: M,
}

/// One workflow that the message `M` starts. It need not exist. Every request is safe to repeat.
pub struct WorkflowHandle<M> {
    raw: RawWorkflow,
    message: PhantomData<fn() -> M>,
}

/// The name of a signal, with the type of its value: `const PAID: WorkflowSignal<u64> = WorkflowSignal::new("paid")`.
pub struct WorkflowSignal<T> {
    name: Cow<'static, str>,
    value: PhantomData<fn(T) -> T>,
}

impl<T> WorkflowSignal<T> {
    /// The signal for the step of this name.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self { name: Cow::Borrowed(name), value: PhantomData }
    }

    /// The signal for one round of a loop: `paid 3`.
    #[must_use]
    pub fn numbered(&self, round: impl Display) -> Self {
        Self { name: format!("{} {round}", self.name).into(), value: PhantomData }
    }

    /// The name of its step.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl<I: Interface, M: RemoteMessage> WorkflowCall<I, M> {
    #[doc(hidden)]
    pub fn new(to: &ActorRef<I>, message: M) -> Self {
        Self { to: to.clone(), message }
    }

    /// Starts it under an id, unless it has started under that id before. Returns once the start is committed.
    ///
    /// # Errors
    /// As [`RawWorkflow::start`].
    pub async fn start(self, id: &str) -> Result<WorkflowHandle<M>, WorkflowError> {
        let (handle, input) =
            (workflow_handle::<I, M>(&self.to, id), encoded(&self.message).map_err(AskError::not_executed)?);
        handle.raw.start(M::ID, input).await?;
        Ok(handle)
    }

    /// Starts it, and waits for its result without a deadline. Dropping the future does not stop the workflow.
    ///
    /// # Errors
    /// As [`WorkflowCall::start`] and [`WorkflowHandle::result`].
    pub async fn run(self, id: &str) -> Result<M::Result, WorkflowError> {
        self.start(id).await?.result().await
    }

    /// Starts it together with the events of `from`, as [`Live::send`] sends. If an earlier workflow has the id, nothing starts.
    /// That is logged. Unless that workflow is still running with the same arguments, it is also listed among the failed sends, and `synod status` reports it.
    ///
    /// Callers can wait at once for a workflow that an entity starts on itself. One of another entity is not found until the start has arrived.
    pub fn send<E: Entity>(self, id: &str, from: &mut Live<'_, E>) {
        let start = |input| WorkflowOperation::Start { workflow: M::ID.to_owned(), input };
        post(from.turn, self.to.entity_name(), id, stored(&self.message).map(|(input, _)| input), &start);
    }
}

/// The workflow of this entity with this id.
pub(crate) fn workflow_handle<I: Interface, M: RemoteMessage>(
    entity: &ActorRef<I>,
    id: &str,
) -> WorkflowHandle<M> {
    WorkflowHandle { raw: RawWorkflow::new(entity.entity_target().cloned(), id), message: PhantomData }
}

impl<M: RemoteMessage> WorkflowHandle<M> {
    /// Waits for its result without a deadline, also while it is paused or its shard has no host.
    ///
    /// # Errors
    /// [`WorkflowError::Failed`], [`WorkflowError::Killed`] or [`WorkflowError::NotFound`].
    pub async fn result(&self) -> Result<M::Result, WorkflowError> {
        loop {
            match self.status(Duration::MAX).await? {
                WorkflowStatus::Done(value) => return Ok(value),
                WorkflowStatus::Failed(error) => return Err(WorkflowError::Failed(error)),
                WorkflowStatus::Killed => return Err(WorkflowError::Killed),
                WorkflowStatus::Running | WorkflowStatus::Paused => {}
            }
        }
    }

    /// How it stands once it has ended, or after `wait`.
    ///
    /// # Errors
    /// As [`RawWorkflow::status`].
    pub async fn status(&self, wait: Duration) -> Result<WorkflowStatus<M::Result>, WorkflowError> {
        Ok(match self.raw.status(wait).await? {
            WorkflowStatus::Done(value) => {
                let core = self.raw.entity.as_ref().expect("it has answered").core()?;
                let value = Decoder::new(core.clone()).decode(&value, usize::MAX);
                WorkflowStatus::Done(value.map_err(|_| AskError::unknown(Cause::Decode))?)
            }
            WorkflowStatus::Running => WorkflowStatus::Running,
            WorkflowStatus::Paused => WorkflowStatus::Paused,
            WorkflowStatus::Failed(error) => WorkflowStatus::Failed(error),
            WorkflowStatus::Killed => WorkflowStatus::Killed,
        })
    }

    /// Stores a signal for the step of this name. Only the first one counts.
    ///
    /// # Errors
    /// As [`RawWorkflow::signal`].
    pub async fn signal<T: Serialize>(&self, name: &str, value: T) -> Result<(), WorkflowError> {
        let value = encoded(&value).map_err(AskError::not_executed)?;
        self.raw.signal(name, value).await
    }

    /// As [`WorkflowHandle::signal`], with the type that the workflow waits for.
    ///
    /// # Errors
    /// As [`RawWorkflow::signal`].
    pub async fn notify<T: Serialize>(
        &self,
        signal: WorkflowSignal<T>,
        value: T,
    ) -> Result<(), WorkflowError> {
        self.signal(signal.name(), value).await
    }

    /// Sends a signal together with the events of `from`. If it cannot count, that is logged and listed among the failed sends.
    pub fn send<T: Serialize, E: Entity>(&self, signal: WorkflowSignal<T>, value: T, from: &mut Live<'_, E>) {
        let value = if is_label(signal.name()) { encoded(&value) } else { Err(Cause::TooLarge) };
        let signal = |value| WorkflowOperation::Signal { step: signal.name().to_owned(), value };
        post(from.turn, self.raw.entity.as_ref().map(|to| &to.name), self.raw.id(), value, &signal);
    }

    /// Ends interruptible calls, lets other running steps finish, and then fails all steps that the workflow awaits.
    ///
    /// # Errors
    /// As [`RawWorkflow::cancel`].
    pub async fn cancel(&self) -> Result<(), WorkflowError> {
        self.raw.cancel().await
    }

    /// The same workflow without types, which an operator can also resume and kill.
    #[must_use]
    pub const fn raw(&self) -> &RawWorkflow {
        &self.raw
    }
}

impl<M> Clone for WorkflowHandle<M> {
    fn clone(&self) -> Self {
        Self { raw: self.raw.clone(), message: PhantomData }
    }
}

/// Adds a request with a value to the sends of a turn, or fails the turn.
fn post(
    turn: &mut EntityTurn,
    to: Option<&EntityName>,
    id: &str,
    value: Result<Bytes, Cause>,
    operation: &dyn Fn(Bytes) -> WorkflowOperation,
) {
    let posted = to.ok_or(Cause::NoSuchActor).and_then(|to| {
        let value = value?;
        let to = name_of(kind_of(to), id_of(to)).filter(|_| is_label(id) && value.len() <= VALUE_BYTES_MAX);
        Ok(request_to(&to.ok_or(Cause::TooLarge)?, id, operation(value)))
    });
    match posted {
        Ok(posted) => turn.add_action(EntityAction::Send(posted)),
        Err(cause) => turn.fault = Some(cause),
    }
}
