//! [`RawWorkflow`]: a caller's handle of one workflow, with encoded values.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::{ActorSystem, CallerShare, EntityTarget};
use synod_actors::entity_name::{kind_of, name_of};
use synod_macros::boxed;
use synod_wire::error::{AskError, Cause};
use tokio::time::{Instant, sleep};

use crate::messages::workflows::{AwaitReply, AwaitWorkflow, WorkflowOperation, WorkflowRequest};
use crate::model::entity::millis;
use crate::model::turn_failure::TurnRefusal;
use crate::model::workflow_steps::error::{StepError, WorkflowError};
use crate::model::workflow_steps::history::WorkflowEnd;
use crate::naming::placement_key::shard_of;
use crate::persistence::side_records::is_label;
use crate::routing::handle::Entities;
use crate::routing::locator::ShardLocator;
use crate::routing::pools::Pools;

/// How long one request waits for the end. The caller then learns whether the node still owns the shard.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How much longer its answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before the pool of a kind is looked for again, or a signal is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// How a workflow stands.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WorkflowStatus<T> {
    /// It runs, or waits for a step.
    Running,
    /// It waits for an operator.
    Paused,
    /// It returned this value.
    Done(T),
    /// It returned this error, which says whether it was cancelled.
    Failed(StepError),
    /// An operator ended it.
    Killed,
}

/// One workflow of one entity, which need not exist. Values are MessagePack with named fields. Every request is safe to repeat.
#[derive(Clone)]
pub struct RawWorkflow {
    /// `None` if the reference was to no entity.
    pub(crate) entity: Option<EntityTarget>,
    id: String,
    deadline: Option<Duration>,
}

impl Entities {
    /// The workflow `id` of the entity `entity`, whose kind may be in any pool.
    #[must_use]
    pub fn workflow(&self, kind: &str, entity: &str, id: &str) -> RawWorkflow {
        let core = self.system().core.clone();
        RawWorkflow::new(name_of(kind, entity).map(|name| EntityTarget::new(name.into(), Some(core))), id)
    }
}

impl RawWorkflow {
    /// The same for a caller from outside the cluster. It reaches only kinds that are open to clients, and cannot resume or kill.
    #[must_use]
    pub fn for_outsider(self) -> Self {
        Self { entity: self.entity.map(EntityTarget::for_outsider), ..self }
    }

    /// With this deadline for each request, in place of the node's timeout for asks.
    #[must_use]
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline: Some(deadline), ..self }
    }

    /// The id that its caller chose.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Starts the workflow of the message `workflow`, unless it has started before. Returns once the start is committed.
    ///
    /// # Errors
    /// [`WorkflowError::Conflict`], or an ask that fails with `Unsupported` for an unknown workflow and `Decode` for wrong arguments.
    #[boxed]
    pub async fn start(&self, workflow: &str, input: Bytes) -> Result<(), WorkflowError> {
        if !is_label(workflow) {
            return Err(AskError::not_executed(Cause::Unsupported).into());
        }
        self.request(WorkflowOperation::Start { workflow: workflow.to_owned(), input }).await
    }

    /// Stores a signal. `Ok` says that this value counts, or still can. Only one value of a name counts.
    ///
    /// # Errors
    /// [`WorkflowError::TooLate`] after the step's deadline, a lost race or the workflow's end. [`WorkflowError::SignalPending`].
    /// An ask that fails with `Decode` if the step waits for another type.
    #[boxed]
    pub async fn signal(&self, name: &str, value: Bytes) -> Result<(), WorkflowError> {
        if !is_label(name) {
            return Err(WorkflowError::Name);
        }
        let (began, (_, deadline)) = (Instant::now(), self.target()?);
        loop {
            let (signal, left) = (
                WorkflowOperation::Signal { step: name.to_owned(), value: value.clone() },
                deadline.saturating_sub(began.elapsed()),
            );
            match self.clone().deadline(left).request(signal).await {
                Err(WorkflowError::Ask(error))
                    if error == AskError::not_executed(TurnRefusal::Undecided.cause()) => {}
                answer => return answer,
            }
            // The last attempt needs time for its answer.
            if began.elapsed() + RETRY_INTERVAL >= deadline - deadline / 5 {
                return Err(WorkflowError::TooLate);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Ends interruptible calls, lets other running steps finish, and then fails all steps that it awaits.
    ///
    /// That ends a pause, unless a changed program caused it.
    ///
    /// # Errors
    /// [`WorkflowError::TooLate`] if it has ended without a cancel.
    #[boxed]
    pub async fn cancel(&self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::Cancel).await
    }

    /// Lets a paused workflow go on, with fresh attempts for each step. One that waits is replayed, and so meets a changed program.
    ///
    /// # Errors
    /// [`WorkflowError::TooLate`] if it has ended. [`WorkflowError::NeedsForce`].
    #[boxed]
    pub async fn resume(&self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::Resume).await
    }

    /// As [`RawWorkflow::resume`], but it goes on past the contradiction that paused it. That may skip a compensation.
    ///
    /// # Errors
    /// [`WorkflowError::TooLate`] if it has ended.
    #[boxed]
    pub async fn force_resume(&self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::ForceResume).await
    }

    /// Ends the workflow at once, so that nothing is compensated. Messages that it has sent still arrive.
    ///
    /// # Errors
    /// [`WorkflowError::TooLate`] if it has ended otherwise.
    #[boxed]
    pub async fn kill(&self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::Kill).await
    }

    /// How it stands once it has ended, or after `wait`.
    ///
    /// # Errors
    /// [`WorkflowError::NotFound`], or a timeout if the shard has no host for the wait and the deadline.
    #[boxed]
    pub async fn status(&self, wait: Duration) -> Result<WorkflowStatus<Bytes>, WorkflowError> {
        let (entity, deadline) = self.target()?;
        // Far enough for any program, and near enough for the clock.
        let later = |time: Duration| Instant::now() + time.min(Duration::from_secs(1 << 30));
        let (until, give_up) = (later(wait), later(wait.saturating_add(deadline)));
        let (mut locator, pool) = locate(entity, give_up).await?;
        loop {
            let wait = until.saturating_duration_since(Instant::now()).min(POLL_INTERVAL);
            let request =
                AwaitWorkflow { entity: entity.name.to_string(), id: self.id.clone(), wait_ms: millis(wait) };
            let reply = match locator.region().await {
                Some(region) => region.await_workflow(request, entity, wait + ANSWER_TIMEOUT).await,
                None => Ok(AwaitReply::Elsewhere(None)),
            };
            let status = match reply {
                Ok(AwaitReply::Running) => Ok(WorkflowStatus::Running),
                Ok(AwaitReply::Paused) => Ok(WorkflowStatus::Paused),
                Ok(AwaitReply::Ended(WorkflowEnd::Done(value))) => Ok(WorkflowStatus::Done(value)),
                Ok(AwaitReply::Ended(WorkflowEnd::Failed(error))) => Ok(WorkflowStatus::Failed(error)),
                Ok(AwaitReply::Ended(WorkflowEnd::Killed)) => Ok(WorkflowStatus::Killed),
                Ok(AwaitReply::NotFound) => return Err(WorkflowError::NotFound),
                Ok(AwaitReply::Denied) => return Err(AskError::not_executed(Cause::Denied).into()),
                Ok(AwaitReply::Unreadable) => return Err(AskError::not_executed(Cause::Decode).into()),
                Ok(AwaitReply::Elsewhere(host)) => Err(host),
                Err(error) if error.cause.is_passing() => Err(None),
                Err(error) => return Err(error.into()),
            };
            match status {
                Ok(WorkflowStatus::Running | WorkflowStatus::Paused) if Instant::now() < until => {
                    locator.confirm()
                }
                Ok(status) => {
                    locator.remember(pool.owners());
                    return Ok(status);
                }
                Err(_) if Instant::now() >= give_up => {
                    return Err(AskError::not_executed(Cause::Timeout).into());
                }
                Err(host) => locator.try_next(host).await,
            }
        }
    }

    pub(crate) fn new(entity: Option<EntityTarget>, id: &str) -> Self {
        Self { entity, id: id.to_owned(), deadline: None }
    }

    fn target(&self) -> Result<(&EntityTarget, Duration), WorkflowError> {
        let entity = self.entity.as_ref().ok_or(AskError::not_executed(Cause::NoSuchActor))?;
        let deadline = self.deadline.unwrap_or(entity.core()?.settings.limits.ask_timeout);
        if is_label(&self.id) { Ok((entity, deadline)) } else { Err(WorkflowError::Name) }
    }

    async fn request(&self, operation: WorkflowOperation) -> Result<(), WorkflowError> {
        let (entity, deadline) = self.target()?;
        let request = WorkflowRequest { id: self.id.clone(), operation, share: CallerShare::current() };
        entity.ask(request, deadline).await?.into_result()
    }
}

/// Begins with the node that answered last for the entity's shard.
async fn locate(entity: &EntityTarget, give_up: Instant) -> Result<(ShardLocator, Arc<Entities>), AskError> {
    let system = ActorSystem::around(entity.core()?.clone());
    let pools = Pools::of(&system).ok_or(AskError::not_executed(Cause::Unreachable))?;
    loop {
        if let Some(pool) = pools.route(kind_of(&entity.name)).await {
            if !pool.placements().is_counted_by(give_up).await {
                return Err(AskError::not_executed(Cause::Timeout));
            }
            let shard = shard_of(entity.name.as_bytes(), pool.placements().shards());
            let locator = ShardLocator::new(system, shard, pool.placements().clone()).recall(pool.owners());
            return Ok((locator, pool));
        }
        if Instant::now() >= give_up {
            return Err(AskError::not_executed(Cause::Unsupported));
        }
        sleep(RETRY_INTERVAL).await;
    }
}
