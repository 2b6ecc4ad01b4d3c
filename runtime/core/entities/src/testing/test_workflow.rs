//! [`TestWorkflow`]: one workflow without a node, whose calls and asks the test answers.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use synod_actors::actor::{ActorRef, RemoteMessage, number_of};
use synod_actors::entity_name::kind_of;
use synod_protocols::Outcome;
use synod_telemetry::Counter;
use synod_wire::error::AskError;
use synod_wire::{WireId, decode};

use crate::features::workflows::execution::{Execution, ExecutionEnv, VALUE_BYTES_MAX};
use crate::features::workflows::handle::WorkflowStatus;
use crate::features::workflows::stepping::ExecutionNeed;
use crate::features::workflows::typed::WorkflowCall;
use crate::messages::transactions::TRANSACT_STEP;
use crate::messages::workflows::{StepAsk, WorkflowOperation};
use crate::model::entity::{encoded, millis};
use crate::model::kinds::registry::EntityWork;
use crate::model::kinds::workflow_definition::KindWorkflows;
use crate::model::turn_failure::TurnRefusal;
use crate::model::typed::HostedEntity;
use crate::model::workflow_steps::error::{CallError, WorkflowError};
use crate::model::workflow_steps::history::{RunRules, WorkflowEnd, WorkflowHistory};
use crate::model::workflow_steps::name::WorkflowName;
use crate::model::workflow_steps::pending::StepPhase;
use crate::model::workflow_steps::resources::KindResources;
use crate::model::workflow_steps::step_record::StepState;
use crate::operations::admin::workflow_export::ExportedWorkflow;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::SideRecord;
use crate::testing::sent_message::SentMessage;
use crate::testing::test_entity::TestEntity;

/// One workflow of a [`TestEntity`]. Changes run on the entity, and time passes when the test says so.
///
/// No call or child runs and no ask is delivered: the test gives their results.
pub struct TestWorkflow<E: HostedEntity, M> {
    entity: TestEntity<E>,
    execution: Execution,
    workflows: Arc<KindWorkflows>,
    /// The history as a host would store it.
    record: EntityRecord,
    /// The last message of each step that asks.
    asks: BTreeMap<String, SentMessage>,
    /// The finished steps of an exported history that the function has not reached.
    unreached: Vec<String>,
    message: PhantomData<fn() -> M>,
}

impl<E: HostedEntity> TestEntity<E> {
    /// Starts a workflow with the id `test`, and runs it until it waits: `order.start(|it| it.checkout(card))`.
    ///
    /// # Panics
    /// If its arguments do not read back.
    pub fn start<M: RemoteMessage>(
        self,
        method: impl FnOnce(E::Ref) -> WorkflowCall<E::Api, M>,
    ) -> TestWorkflow<E, M> {
        let call = method(ActorRef::entity(self.name.clone(), None).into());
        let input = encoded(&call.message).unwrap_or_else(|cause| panic!("{} cannot start: {cause}", M::ID));
        let mut history = WorkflowHistory { workflow: M::ID.to_owned(), input, ..WorkflowHistory::default() };
        (history.run.is_observed, history.run.has_verified_caller) = (true, true);
        history.adopt_rules(RunRules::Pausing);
        let name = WorkflowName::new(&self.name, "test");
        self.with_history(name, history)
    }

    /// Replays the output of `synod workflows export` against this program, and runs it until it waits. `M` is the workflow's message.
    ///
    /// [`TestWorkflow::pause_reason`] then says why the program does not fit. Further changes run on this entity.
    ///
    /// # Panics
    /// If the text is no export of such a workflow, or this program cannot read its arguments.
    pub fn replay<M: RemoteMessage>(mut self, export: &str) -> TestWorkflow<E, M> {
        let export: ExportedWorkflow = serde_json::from_str(export.trim_start_matches('\u{feff}'))
            .unwrap_or_else(|error| panic!("the text is not from `synod workflows export`: {error}"));
        let mut history = export.history().expect("the exported history is damaged, or from a later version");
        assert_eq!(
            (&*export.kind, &*history.workflow),
            (kind_of(&self.name), M::ID),
            "the export is of another workflow"
        );
        history.forget_pause();
        let date = UNIX_EPOCH + Duration::from_millis(history.run.now_ms.max(history.started_ms));
        self.advance(date.duration_since(self.now()).unwrap_or_default())
            .expect("a reminder of the entity fails");
        self.with_history(
            WorkflowName::new(&format!("{}/{}", export.kind, export.entity), &export.id),
            history,
        )
    }

    fn with_history<M: RemoteMessage>(
        self,
        name: WorkflowName,
        history: WorkflowHistory,
    ) -> TestWorkflow<E, M> {
        let mut workflows = KindWorkflows::default();
        workflows.add(<E as HostedEntity>::workflows());
        let finished = history.steps.iter().filter(|(_, step)| history.rank_taken(step).is_some());
        let mut workflow = TestWorkflow {
            entity: self,
            execution: Execution::load(name.clone(), WorkflowHistory::default(), 0),
            workflows: Arc::new(workflows),
            record: EntityRecord::default(),
            asks: BTreeMap::new(),
            unreached: finished.map(|(name, _)| name.clone()).collect(),
            message: PhantomData,
        };
        workflow.act(|execution, env| {
            *execution = Execution::start(name, history, env).unwrap_or_else(|reason| panic!("{reason}"));
        });
        workflow
    }
}

impl<E: HostedEntity, M: RemoteMessage> TestWorkflow<E, M> {
    /// Its entity, which takes other messages meanwhile. Let time pass with [`TestWorkflow::advance`].
    pub const fn entity(&mut self) -> &mut TestEntity<E> {
        &mut self.entity
    }

    /// How it stands.
    ///
    /// # Panics
    /// If its result is of another type, which only a hand-written `Deserialize` causes.
    #[must_use]
    pub fn status(&self) -> WorkflowStatus<M::Result> {
        match self.execution.history.ended.clone() {
            Some((WorkflowEnd::Done(value), _)) => {
                WorkflowStatus::Done(decode(&value, usize::MAX).expect("it has read back before"))
            }
            Some((WorkflowEnd::Failed(error), _)) => WorkflowStatus::Failed(error),
            Some((WorkflowEnd::Killed, _)) => WorkflowStatus::Killed,
            None if self.pause_reason().is_some() => WorkflowStatus::Paused,
            None => WorkflowStatus::Running,
        }
    }

    /// Why it is paused.
    #[must_use]
    pub fn pause_reason(&self) -> Option<&str> {
        self.execution.history.paused.as_deref()
    }

    /// The names of the steps that it waits for, in alphabetical order.
    #[must_use]
    pub fn waiting_for(&self) -> Vec<String> {
        let task = self.execution.task.as_ref();
        task.map(|task| task.scope.steps.borrow().by_name.keys().cloned().collect()).unwrap_or_default()
    }

    /// After [`TestEntity::replay`], the finished steps that this program has not reached. A removed or renamed one is among them.
    #[must_use]
    pub fn unreached(&self) -> &[String] {
        &self.unreached
    }

    /// The message that a step has sent. Compare it with an invocation: `Stock::at("apple").take(2).into()`.
    #[must_use]
    pub fn asked(&self, step: &str) -> Option<SentMessage> {
        self.asks.get(step).cloned()
    }

    /// Gives a call, an ask or a child its result. One of the wrong type pauses the workflow.
    ///
    /// # Panics
    /// If no attempt of that step is under way.
    pub fn complete<T: Serialize>(&mut self, step: &str, value: T) {
        self.outcome_of_attempt(step);
        let value = encoded(&value).unwrap_or_else(|cause| panic!("the result cannot be stored: {cause}"));
        self.act(|execution, env| execution.store(step.to_owned(), Ok(value), env));
    }

    /// Lets an attempt of a call or an ask fail. The step's retry policy decides what follows.
    ///
    /// # Panics
    /// If no attempt of that step is under way.
    pub fn fail(&mut self, step: &str, error: CallError) {
        let outcome = self.outcome_of_attempt(step);
        self.act(|execution, env| execution.fail(step.to_owned(), error, outcome, env));
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// What a caller would get from a node.
    pub fn signal<T: Serialize>(&mut self, name: &str, value: T) -> Result<(), WorkflowError> {
        let value = encoded(&value).map_err(AskError::not_executed)?;
        self.request(WorkflowOperation::Signal { step: name.to_owned(), value })
    }

    /// Cancels it. Calls that wait for their result count as running, so other steps get the error after them. Interruptible ones fail at once.
    ///
    /// # Errors
    /// It has ended.
    pub fn cancel(&mut self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::Cancel)
    }

    /// Resumes it after a pause.
    ///
    /// # Errors
    /// It has ended, or the program still contradicts its history.
    pub fn resume(&mut self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::Resume)
    }

    /// Resumes it although the program contradicts its history.
    ///
    /// # Errors
    /// It has ended.
    pub fn force_resume(&mut self) -> Result<(), WorkflowError> {
        self.request(WorkflowOperation::ForceResume)
    }

    /// Lets time pass. Sleeps, deadlines, retries and the entity's reminders come when they are due.
    ///
    /// # Errors
    /// As [`TestEntity::advance`].
    pub fn advance(&mut self, time: Duration) -> Result<(), AskError> {
        let until = self.entity.now() + time;
        loop {
            let timers =
                self.execution.history.steps.iter().filter_map(|(step, record)| match record.state {
                    StepState::Waiting(due_ms) => {
                        Some((UNIX_EPOCH + Duration::from_millis(due_ms), step.clone()))
                    }
                    _ => None,
                });
            let next = timers.min().filter(|(due, _)| *due <= until);
            let due = next.as_ref().map_or(until, |(due, _)| *due);
            self.entity.advance(due.duration_since(self.entity.now()).unwrap_or_default())?;
            let Some((_, step)) = next else { return Ok(()) };
            self.request(WorkflowOperation::Timer { nonce: self.execution.history.nonce, step })
                .expect("it is open");
        }
    }

    /// Drops the function and replays it from its stored steps, as another host would.
    pub fn restart(&mut self) {
        let Execution { name, history, is_runnable, .. } = &self.execution;
        if history.ended.is_none() {
            let history = WorkflowHistory::read(&self.record).expect("this version wrote it");
            let mut loaded = Execution::load(name.clone(), history, 0);
            loaded.is_runnable = *is_runnable;
            self.act(|execution, _| *execution = loaded);
        }
    }

    fn request(&mut self, operation: WorkflowOperation) -> Result<(), WorkflowError> {
        match self.act(|execution, env| execution.apply(operation, env)) {
            Ok(reply) => reply.into_result(),
            Err(TurnRefusal::Undecided) => Err(WorkflowError::TooLate),
            Err(refusal) => Err(AskError::not_executed(refusal.cause()).into()),
        }
    }

    fn outcome_of_attempt(&self, step: &str) -> Outcome {
        assert_eq!(self.pause_reason(), None, "the workflow is paused");
        let task = self.execution.task.as_ref();
        let phase = task.and_then(|task| Some(task.scope.steps.borrow().by_name.get(step)?.phase.clone()));
        match (phase, self.execution.history.state_of(step)) {
            (Some(StepPhase::Running), _) | (_, StepState::Child { .. }) => Outcome::Unknown,
            (_, StepState::Asked) => Outcome::NotExecuted,
            _ => panic!(
                "no call or ask {step:?} is under way: the workflow waits for {:?}",
                self.waiting_for()
            ),
        }
    }

    /// Does something to the execution, and runs the function until it waits.
    fn act<T>(&mut self, action: impl FnOnce(&mut Execution, &ExecutionEnv<'_>) -> T) -> T {
        let (workflows, settings) = (self.workflows.clone(), self.entity.kinds.settings.clone());
        let env = ExecutionEnv {
            workflows: &workflows,
            settings: &settings,
            // References belong to no node, and no call gets a permit.
            node: Arc::new(()),
            resources: &KindResources::new(0, Counter::default()),
            may_write_level_5: true,
            ready: Arc::default(),
            now_ms: millis(self.entity.now().duration_since(UNIX_EPOCH).unwrap_or_default()),
            value_bytes_max: VALUE_BYTES_MAX,
        };
        let result = action(&mut self.execution, &env);
        loop {
            let scope = self.execution.task.as_ref().map(|task| task.scope.clone());
            let need = self.execution.advance(&env);
            self.unreached
                .retain(|step| scope.as_ref().is_none_or(|it| !it.steps.borrow().taken.contains(step)));
            match need {
                ExecutionNeed::Write => self.write(),
                ExecutionNeed::Change(step) => self.change(step, &env),
                ExecutionNeed::Nothing
                    if self.execution.task.as_ref().is_some_and(|task| task.is_woken()) => {}
                // No attempt runs here.
                ExecutionNeed::Nothing | ExecutionNeed::Progress => break,
            }
        }
        if let Some(task) = &self.execution.task {
            let mut steps = task.scope.steps.borrow_mut();
            let allowed = steps.by_name.values_mut().filter(|step| step.phase == StepPhase::Allowed);
            allowed.for_each(|step| step.phase = StepPhase::Running);
        }
        result
    }

    fn change(&mut self, step: String, env: &ExecutionEnv<'_>) {
        let Some(change) = self.execution.take_change(&step) else { return };
        match self.entity.run(EntityWork::Change(change)) {
            Ok(result) => self.execution.store(step, Ok(result), env),
            Err(error) => self.execution.fail(step, CallError::retry(error.cause), Outcome::NotExecuted, env),
        }
    }

    fn write(&mut self) {
        let open = self.execution.name.record(SideRecord::Open);
        for change in std::mem::take(&mut self.execution.changes) {
            match change {
                ShardChange::Entity { name, .. } if name != open => {}
                ShardChange::Entity { deed: EntityAction::State(state), .. } => self.record.save(&state),
                ShardChange::Entity { deed: EntityAction::Event(entry), .. } => self.record.push(&entry),
                ShardChange::Entity {
                    deed: EntityAction::Send(OutboxMessage { to, message, body }), ..
                } if message == number_of(StepAsk::ID) || message == TRANSACT_STEP => {
                    let StepAsk { message, body, step, .. } =
                        decode(&body, usize::MAX).expect("it is an ask");
                    self.asks.insert(step, SentMessage(OutboxMessage { to, message, body }));
                }
                ShardChange::Entity { .. }
                | ShardChange::Answered { .. }
                | ShardChange::Arrived(_)
                | ShardChange::Row(_) => {}
            }
        }
        self.execution.written(0);
        self.execution.settle(|_| true);
    }
}
