//! One workflow in memory: its history, its function, and its changes for the shard's log.
//!
//! It knows no region. Its host stores the changes, runs the closures that change the entity, and says what is committed.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use synod_actors::actor::ShareCharge;
use synod_protocols::Outcome;
use synod_telemetry::{TraceContext, TraceSpan};
use synod_wire::encode_body;
use synod_wire::scope::AnyNode;

use crate::features::workflows::task::WorkflowTask;
use crate::limits::caller_shares::KeptShares;
use crate::messages::workflows::{WorkflowOperation, request_to};
use crate::model::entity::millis;
use crate::model::kinds::workflow_definition::{KindWorkflows, WorkflowFuture};
use crate::model::settings::EntitySettings;
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::history::{
    HistoryEntry, LaxStarts, ParentStep, RunRules, WorkflowEnd, WorkflowHistory,
};
use crate::model::workflow_steps::name::WorkflowName;
use crate::model::workflow_steps::options::RetryPolicy;
use crate::model::workflow_steps::pending::{CancelMode, ParkedCall, PendingSteps, TaskScope};
use crate::model::workflow_steps::resources::KindResources;
use crate::model::workflow_steps::step_record::{StepChange, StepResult, StepState};
use crate::model::workflow_steps::wakers::{ReadyWorkflows, WakeFlag};
use crate::persistence::annotations::changes_of;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::erasure::AT_ERASURE;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::side_records::{SideRecord, kept_for};

/// Maximum size of a workflow's arguments, of a message that it sends, of a signal, and of any result.
pub(crate) const VALUE_BYTES_MAX: usize = 256 << 10;
/// Steps that run at once can pass a kind's limit of bytes. Beyond this size their results are refused.
const HISTORY_BYTES_MAX: usize = 64 << 20;
/// Maximum number of entries that wait for a later one, with which they are stored.
const NOTES_MAX: usize = 6;
const CENTURY_MS: u64 = 36_525 * 86_400_000;

/// What an execution needs of its host.
pub(crate) struct ExecutionEnv<'a> {
    pub(crate) workflows: &'a KindWorkflows,
    pub(crate) settings: &'a EntitySettings,
    pub(crate) node: AnyNode,
    pub(crate) resources: &'a Arc<KindResources>,
    /// Whether all hosts know [`RunRules::Pausing`] and [`StepChange::Followed`].
    pub(crate) may_write_level_5: bool,
    pub(crate) ready: Arc<ReadyWorkflows>,
    /// Milliseconds since 1970.
    pub(crate) now_ms: u64,
    /// [`VALUE_BYTES_MAX`], or less if entries of the log are small.
    pub(crate) value_bytes_max: usize,
}

pub(crate) struct Execution {
    pub(crate) name: WorkflowName,
    pub(crate) history: WorkflowHistory,
    pub(crate) task: Option<WorkflowTask>,
    /// For the log. They take effect together.
    pub(crate) changes: Vec<ShardChange>,
    /// Entries that the history has, and `changes` lacks so far.
    notes: Vec<HistoryEntry>,
    /// Whether its record [`SideRecord::Runnable`] exists.
    pub(crate) is_runnable: bool,
    /// How many entries follow the stored state.
    pub(super) unsaved: usize,
    /// The rounds that are not committed, each with the position of its last entry.
    rounds: VecDeque<(u64, u64)>,
    /// The position up to which the history is committed. `None` before its start is.
    pub(super) committed: Option<u64>,
    /// For how many calls of [`Execution::tick`] nothing was stored.
    idle_ticks: usize,
    /// Whether it has stored the use of its id since it was loaded.
    is_counted: bool,
    /// Its place in the share of the caller that started it.
    pub(super) share: Option<ShareCharge>,
    /// The calls with which it was parked, for its next function.
    pub(super) parked_calls: Vec<ParkedCall>,
    /// Keeps the shard with this host until the history is committed beyond this position, where it has the outcome of a call.
    call_token: Option<(u64, Arc<()>)>,
}

impl ExecutionEnv<'_> {
    pub(super) fn rules_of_new_run(&self) -> RunRules {
        if self.settings.peek::<LaxStarts>().is_some() {
            return RunRules::Lax;
        }
        if self.may_write_level_5 { RunRules::Pausing } else { RunRules::Strict }
    }
}

impl Execution {
    /// A workflow that starts now. Fails if the program does not have it, or cannot read its arguments.
    pub(crate) fn start(
        name: WorkflowName,
        history: WorkflowHistory,
        env: &ExecutionEnv<'_>,
    ) -> Result<Self, String> {
        let mut execution = Self { committed: None, ..Self::load(name, history, 0) };
        execution.spawn(execution.history.length, env)?;
        execution.save();
        execution.prepare_for_erasure();
        execution.mark_runnable();
        Ok(execution)
    }

    /// A workflow from the journal, whose record has so many entries. The host sets `is_runnable`.
    pub(crate) fn load(name: WorkflowName, history: WorkflowHistory, unsaved: usize) -> Self {
        let (committed, changes, rounds) = (Some(history.length), Vec::new(), VecDeque::new());
        Self {
            name,
            history,
            task: None,
            changes,
            is_runnable: false,
            unsaved,
            rounds,
            committed,
            idle_ticks: 0,
            is_counted: false,
            share: None,
            parked_calls: Vec::new(),
            call_token: None,
            notes: Vec::new(),
        }
    }

    /// The changes so far are in this round.
    pub(crate) fn written(&mut self, round: u64) {
        self.rounds.pop_back_if(|(last, _)| *last == round);
        self.rounds.push_back((round, self.history.length - self.notes.len() as u64));
    }

    pub(crate) fn settle(&mut self, is_settled: impl Fn(u64) -> bool) {
        while let Some((_, position)) = self.rounds.pop_front_if(|(round, _)| is_settled(*round)) {
            self.committed = Some(position);
            self.call_token.take_if(|(before, _)| position > *before);
        }
        self.task.iter().for_each(|task| task.scope.steps.borrow_mut().progress.settle(&is_settled));
    }

    /// The last round that changed it, unless that is committed.
    pub(crate) fn open_round(&self) -> Option<u64> {
        self.rounds.back().map(|(round, _)| *round)
    }

    /// Puts the workflow to rest if its function has only waited since the last call.
    pub(crate) fn tick(&mut self) {
        self.idle_ticks += 1;
        self.task.iter().for_each(WorkflowTask::tick_permits);
        if self.idle_ticks > 1
            && self.task.as_ref().is_some_and(|task| !self.is_runnable || task.only_waits())
        {
            let stays = self.task.take_if(|task| task.stays(&self.history, self.idle_ticks));
            self.stop();
            self.task = stays;
        }
    }

    /// The calls that wait for permits, if the workflow can be parked. Then drop the execution.
    pub(super) fn take_parked_calls(&mut self) -> Option<Box<[ParkedCall]>> {
        let is_committed = self.rounds.is_empty() && self.changes.is_empty() && self.notes.is_empty();
        // Without observations, a replay would not know which calls have not begun.
        let task = self
            .task
            .as_mut()
            .filter(|_| is_committed && self.is_runnable && self.history.run.is_observed)?;
        let may_go = task.waits_for_permits() && !task.stays(&self.history, self.idle_ticks);
        may_go.then(|| task.scope.steps.borrow_mut().park())
    }

    /// Stores the result of a step, and removes its timer.
    pub(crate) fn store(&mut self, step: String, result: StepResult, env: &ExecutionEnv<'_>) {
        let is_full = self.history.bytes > HISTORY_BYTES_MAX;
        let result = result.map_err(|error| if is_full { error.without_custom() } else { error });
        let result = result.and_then(|value| {
            let (bytes, most) = (value.len(), env.value_bytes_max);
            let reason = match bytes {
                0 => return Ok(value),
                _ if bytes > most => format!("its result has {bytes} bytes, and the maximum is {most}"),
                _ if is_full => "the workflow's results exceed 64 MiB".to_owned(),
                _ => return Ok(value),
            };
            Err(StepError::failed(&step, reason, Outcome::Unknown))
        });
        // A call that waits for a permit must not begin before the function gets the result.
        self.withdraw(&step);
        if matches!(self.history.state_of(&step), StepState::Waiting(_)) {
            self.change(SideRecord::Open, EntityAction::Forget(timer_name(&step)));
        }
        self.record(HistoryEntry::Step(step, StepChange::Done(result)));
    }

    /// Sets the timer of a step.
    pub(super) fn remind(&mut self, step: &str, after_ms: u64, date_ms: Option<u64>) {
        let operation = WorkflowOperation::Timer { nonce: self.history.nonce, step: step.to_owned() };
        let posted = request_to(self.name.entity(), self.name.id(), operation);
        self.change(
            SideRecord::Open,
            EntityAction::Remind { name: timer_name(step), after_ms, posted, date_ms },
        );
    }

    /// Lets a step wait for the execution again. Gives its policy, if the function awaits it.
    pub(super) fn withdraw(&mut self, step: &str) -> Option<RetryPolicy> {
        let mut steps = self.task.as_ref()?.scope.steps.borrow_mut();
        let pending = steps.by_name.get_mut(step)?;
        pending.withdraw();
        if let Some(token) = pending.call_token.take() {
            self.call_token = Some((self.history.length, token));
        }
        Some(pending.policy.retry)
    }

    /// A step is about to get a key, so the next workflow with this id needs other ones.
    pub(super) fn count_use(&mut self) {
        let generation = self.history.run.generation;
        if !std::mem::replace(&mut self.is_counted, true) {
            let uses = generation.unwrap_or_default().uses.saturating_add(1).to_le_bytes();
            self.change(SideRecord::Uses, EntityAction::State(Bytes::copy_from_slice(&uses)));
        }
    }

    /// Replaces the history by the result, which expires later.
    pub(crate) fn end(&mut self, end: WorkflowEnd, env: &ExecutionEnv<'_>) {
        self.stop();
        if self.history.paused.is_some() {
            self.change(SideRecord::Paused, EntityAction::Delete);
        }
        self.change(SideRecord::Open, EntityAction::Delete);
        self.notes.clear();
        self.close_signals(env);
        let WorkflowHistory { run, steps, .. } = &self.history;
        let has_effect = !run.is_observed || run.number > 0 || steps.values().any(|it| it.trail.has_effect);
        // A workflow from before release 0.3.0 has made its calls without counting.
        if run.generation.is_none() && has_effect {
            self.count_use();
        }
        self.history.end(end, env.now_ms);
        self.tell_parent();
        let (record, kept_ms) =
            (self.name.record(SideRecord::Ended), millis(env.workflows.options.results_kept));
        let result = self.history.state();
        if let Some(permit) = self.share.take() {
            KeptShares::of(env.settings).add(permit.owner, result.len());
        }
        self.changes.extend(kept_for(&record, result, kept_ms));
    }

    /// Sends the result of a child that has ended.
    pub(super) fn tell_parent(&mut self) {
        if let Some(ended) = self.history.ended.as_ref().and_then(|(end, _)| self.to_parent(end)) {
            self.change(SideRecord::Open, EntityAction::Send(ended));
        }
    }

    /// The journal erases a history without reading it, so a child leaves the word for its parent there.
    pub(super) fn prepare_for_erasure(&mut self) {
        if let Some(posted) = self.to_parent(&WorkflowEnd::Killed) {
            let name = AT_ERASURE.to_owned();
            self.change(
                SideRecord::Open,
                EntityAction::Remind { name, after_ms: CENTURY_MS, posted, date_ms: None },
            );
        }
    }

    fn to_parent(&self, end: &WorkflowEnd) -> Option<OutboxMessage> {
        let ParentStep { entity, id, nonce, step } = self.history.run.parent.as_deref()?;
        Some(request_to(
            entity,
            id,
            WorkflowOperation::ChildEnded { nonce: *nonce, step: step.clone(), end: end.clone() },
        ))
    }

    /// Adds an entry to the history. The function then runs, unless the workflow is paused or has dropped the step.
    pub(crate) fn record(&mut self, entry: HistoryEntry) {
        match (&self.task, &entry) {
            (Some(task), HistoryEntry::Step(step, _)) => task.reconsider(step.clone()),
            (Some(task), HistoryEntry::Cancelled) => task.reconsider_all(),
            _ => {}
        }
        let is_dropped =
            matches!(&entry, HistoryEntry::Step(step, _) if self.history.trail_of(step).is_dropped);
        self.notes.push(entry.clone());
        self.history.apply(entry);
        self.flush();
        if self.history.paused.is_none() && !is_dropped {
            self.mark_runnable();
        }
    }

    /// Adds what the function did with a step, if the history has observations. It is stored with the next entry.
    pub(super) fn note(&mut self, step: String, change: StepChange) {
        if !self.history.run.is_observed {
            return;
        }
        let entry = HistoryEntry::Step(step, change);
        self.notes.push(entry.clone());
        self.history.apply(entry);
        if self.notes.len() >= NOTES_MAX {
            self.flush();
        }
    }

    pub(super) fn flush(&mut self) {
        let (mut notes, run) = (std::mem::take(&mut self.notes), &self.history.run);
        let entry = if run.is_observed && !notes.is_empty() {
            Some(HistoryEntry::Batch(run.now_ms, notes))
        } else {
            notes.pop()
        };
        let Some(entry) = entry else { return };
        self.change(SideRecord::Open, EntityAction::Event(encode_body(&entry)));
        (self.unsaved, self.idle_ticks) = (self.unsaved + 1, 0);
    }

    pub(super) fn spawn(&mut self, doubtful_before: u64, env: &ExecutionEnv<'_>) -> Result<(), String> {
        let WorkflowHistory { workflow, input, .. } = &self.history;
        let definition = env.workflows.definitions.lookup(workflow.as_str());
        let definition = definition.ok_or_else(|| format!("this program has no workflow {workflow:?}"))?;
        let mut steps = PendingSteps::of(&self.history, doubtful_before);
        steps.inherit(std::mem::take(&mut self.parked_calls));
        let scope = Rc::new(TaskScope {
            name: self.name.clone(),
            workflow: definition.id,
            settings: env.settings.clone(),
            node: env.node.clone(),
            retry: env.workflows.options.retry,
            run: self.history.run.number,
            generation: self.history.run.generation,
            is_strict: self.history.is_strict(),
            cancel: CancelMode::default_under(self.history.rules()),
            removed: self.history.is_strict().then_some(definition.removed),
            resources: env.resources.clone(),
            wake_flag: WakeFlag::new(self.name.clone(), env.ready.clone()),
            steps: steps.into(),
        });
        let future = self.history.input_refusals().during(|| (definition.begin)(scope.clone(), input));
        let future = future.map_err(|error| format!("this program cannot read its arguments: {error}"))?;
        let future = self.in_span(future);
        self.task = Some(WorkflowTask::new(scope, future, &self.history));
        if self.share.is_none() {
            self.share = self.history.run.share.map(|share| env.resources.running.charge(share, 1));
        }
        Ok(())
    }

    /// The span of a step that has begun in a sampled workflow.
    pub(super) fn step_span(&self, step: &str) -> Option<TraceSpan> {
        self.task.as_ref()?.scope.span_of(step)
    }

    /// Gives each run of a sampled workflow's function a span, also after a long wait or on another host.
    fn in_span(&self, future: WorkflowFuture) -> WorkflowFuture {
        let WorkflowHistory { workflow, trace, .. } = &self.history;
        let parent = trace.as_ref().and_then(|header| TraceContext::parse(header.as_bytes()));
        match parent.and_then(|(parent, _)| TraceSpan::internal(parent, workflow, self.name.entity())) {
            None => future,
            Some(span) => Box::pin(async move { TraceSpan::around(Some(&span), future).await }),
        }
    }

    pub(super) fn mark_runnable(&mut self) {
        if !std::mem::replace(&mut self.is_runnable, true) {
            self.change(SideRecord::Runnable, EntityAction::State(Bytes::new()));
        }
    }

    pub(super) fn stop(&mut self) {
        self.task = None;
        self.parked_calls.clear();
        if std::mem::take(&mut self.is_runnable) {
            self.change(SideRecord::Runnable, EntityAction::Delete);
        }
    }

    pub(super) fn save(&mut self) {
        self.change(SideRecord::Open, EntityAction::State(self.history.state()));
        self.notes.clear();
        self.unsaved = 0;
    }

    pub(super) fn change(&mut self, record: SideRecord, action: EntityAction) {
        self.changes.extend(changes_of(&self.name.record(record), action));
    }
}

/// It begins with no number, which would make its cancellation look like the date of a reminder.
pub(super) fn timer_name(step: &str) -> String {
    format!("t{step}")
}
