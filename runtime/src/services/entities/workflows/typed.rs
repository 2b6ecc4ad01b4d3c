//! The typed calls that start a workflow and follow it.

use std::marker::PhantomData;
use std::time::Duration;

use serde::Serialize;

use crate::actor::{ActorRef, Interface, RemoteMessage};
use crate::error::{AskError, Cause};
use crate::services::entities::entity::{Entity, Live, encoded, id_of, kind_of, name_of, stored};
use crate::services::entities::persistence::change::EntityAction;
use crate::services::entities::persistence::side_records::is_label;
use crate::services::entities::workflows::error::WorkflowError;
use crate::services::entities::workflows::execution::{VALUE_BYTES_MAX, request_to};
use crate::services::entities::workflows::handle::{RawWorkflow, WorkflowStatus};
use crate::services::entities::workflows::messages::WorkflowOperation;
use crate::wire::Decoder;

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
            (self.to.workflow::<M>(id), encoded(&self.message).map_err(AskError::not_executed)?);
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

    /// Starts it together with the events of `from`, as [`Live::send`] sends. If the id is taken, nothing starts.
    ///
    /// Callers can wait at once for a workflow that an entity starts on itself. One of another entity is not found until the start has arrived.
    pub fn send<E: Entity>(self, id: &str, from: &mut Live<'_, E>) {
        let to = self.to.entity_name().ok_or(Cause::NoSuchActor);
        let posted = to.and_then(|to| {
            let (input, _) = stored(&self.message)?;
            let to =
                name_of(kind_of(to), id_of(to)).filter(|_| is_label(id) && input.len() <= VALUE_BYTES_MAX);
            let operation = WorkflowOperation::Start { workflow: M::ID.to_owned(), input };
            Ok(request_to(&to.ok_or(Cause::TooLarge)?, id, operation))
        });
        match posted {
            Ok(posted) => from.turn.actions.push(EntityAction::Send(posted)),
            Err(cause) => from.turn.fault = Some(cause),
        }
    }
}

impl<I: Interface> ActorRef<I> {
    /// The workflow of this entity with this id. `M` is its message, such as `OrderCheckout` for `Order::checkout`.
    #[must_use]
    pub fn workflow<M: RemoteMessage>(&self, id: &str) -> WorkflowHandle<M> {
        WorkflowHandle { raw: RawWorkflow::new(self.entity_target().cloned(), id), message: PhantomData }
    }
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

    /// Lets the next step fail, once.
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
