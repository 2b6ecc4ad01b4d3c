//! Advances the workflows of a shard: loads them, stores their changes in its rounds, and runs their steps on its entities.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use bytes::Bytes;
use synod_actors::overload::WorkTimer;
use synod_protocols::Outcome;
use synod_protocols::shard::OwnerEpoch;
use synod_telemetry::TraceSpan;
use synod_wire::error::Cause;

use crate::features::shard_turn::{Changed, EntityReadiness, ShardTurn, WorkFailure, check_size};
use crate::features::workflows::execution::{Execution, ExecutionEnv, VALUE_BYTES_MAX};
use crate::features::workflows::executions::{Executions, WorkflowHost};
use crate::features::workflows::parking::ParkedWorkflows;
use crate::features::workflows::stepping::ExecutionNeed;
use crate::features::workflows::task::WorkflowTask;
use crate::limits::quarantine::work::{PAUSE_REASON, UserWork};
use crate::limits::time_slice::has_time_for_workflows;
use crate::model::kinds::registry::EntityWork;
use crate::model::stored_schema::declared::present_versions;
use crate::model::turn_failure::{Failed, TurnRefusal, Unhandled};
use crate::model::workflow_steps::error::CallError;
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::name::WorkflowName;
use crate::persistence::change::size_of_all;
use crate::persistence::erasure::erases;
use crate::persistence::side_records::SideRecord;

/// How many workflows are advanced, and how many changes one of them makes, before the region turns to its mailbox.
const BATCH_MAX: usize = 256;
/// Bytes that the entry of a step takes beside its result, at most.
const ENTRY_HEAD_BYTES: usize = 8 << 10;

impl Executions {
    /// A tenure has begun or ended. Workflows that only wait cost the new owner nothing.
    pub(crate) fn renew(&mut self, turn: &dyn ShardTurn, tenure: Option<OwnerEpoch>) {
        let runnable = tenure.map(|_| {
            turn.shard().journal.inspect(|journal| {
                let records = journal.table().names_in_memory(SideRecord::Runnable.prefix(), None);
                records.map(WorkflowName::of_record).collect()
            })
        });
        self.reset(runnable.unwrap_or_default());
        // The last owner may have lacked a state's version that this program has.
        if tenure.is_some() && present_versions(&self.host.kinds.settings).any(|it| it.upgrade.is_some()) {
            self.paused = turn.shard().journal.inspect(|journal| {
                let marks = journal.table().names_in_memory(SideRecord::Paused.prefix(), None);
                marks.map(WorkflowName::of_record).collect()
            });
            self.ready.names.lock().extend(self.paused.iter().cloned());
        }
    }

    /// Advances some of the workflows that can go on, and gives their number.
    pub(crate) fn advance(&mut self, turn: &mut dyn ShardTurn) -> usize {
        self.settle_erasures(|round| turn.is_settled(round));
        if self.host.is_stopping() {
            // They would only take permits from other hosts. The next host replays them.
            self.parked = ParkedWorkflows::default();
        }
        while self.unsettled.first().is_some_and(|(round, _)| turn.is_settled(*round)) {
            let (_, name) = self.unsettled.pop_first().expect("there is one");
            self.queue(name);
        }
        let mut advanced = 0;
        while turn.tenure().is_some() && turn.has_room() && has_time_for_workflows() {
            if advanced == BATCH_MAX {
                self.ready.waker.wake();
                break;
            }
            let Some(name) = self.next_ready(advanced) else { break };
            self.advance_workflow(turn, &name);
            advanced += 1;
        }
        advanced
    }

    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.names.lock().is_empty() || !self.unreplayed.is_empty()
    }

    fn next_ready(&mut self, advanced: usize) -> Option<WorkflowName> {
        let mut ready = self.ready.names.lock();
        let is_turn_of_replay = ready.is_empty() || advanced % 4 == 3;
        is_turn_of_replay.then(|| self.unreplayed.pop_front()).flatten().or_else(|| ready.pop_front())
    }

    /// Has the workflows advanced whose entities are no longer locked.
    pub(crate) fn queue_unlocked(&mut self, turn: &dyn ShardTurn) {
        let (locked, free): (BTreeSet<_>, _) =
            std::mem::take(&mut self.locked).into_iter().partition(|name| turn.is_locked(name.entity()));
        self.locked = locked;
        free.into_iter().for_each(|name| self.queue(name));
    }

    /// Drops the functions that only wait, and parks those that wait for permits. Says whether it looked at any.
    pub(crate) fn tick(&mut self, turn: &mut dyn ShardTurn) -> bool {
        self.forget_gone_waiters();
        if turn.tenure().is_none() || self.by_name.is_empty() {
            return false;
        }
        let mut executions = std::mem::take(&mut self.by_name);
        executions.retain(|_, execution| {
            if turn.has_room() {
                execution.tick();
                self.write_execution(turn, execution);
            }
            !self.parked.park(execution)
        });
        self.by_name = executions;
        true
    }

    /// Takes a workflow out of memory, or reads it. [`Executions::put`] takes it back.
    pub(super) fn take_execution(
        &mut self,
        turn: &dyn ShardTurn,
        name: &WorkflowName,
    ) -> Result<Option<Box<Execution>>, Unhandled> {
        if let Some(mut execution) = self.by_name.remove(name) {
            execution.settle(|round| turn.is_settled(round));
            return Ok(Some(execution));
        }
        let open = turn.record(&name.record(SideRecord::Open))?;
        let record = if open.is_some() { open } else { turn.record(&name.record(SideRecord::Ended))? };
        let Some(record) = record else { return Ok(None) };
        let history = WorkflowHistory::read(&record).ok_or(Cause::Decode)?;
        let mut execution = Execution::load(name.clone(), history, record.unsaved().0 as usize);
        execution.is_runnable = is_marked_runnable(turn, name);
        Ok(Some(Box::new(execution)))
    }

    pub(super) fn execution_env<'a>(
        &self,
        turn: &dyn ShardTurn,
        host: &'a WorkflowHost,
        kind: &str,
    ) -> ExecutionEnv<'a> {
        ExecutionEnv {
            workflows: host.kinds.workflows(kind),
            settings: &host.kinds.settings,
            node: host.system.core.clone(),
            resources: host.resources(kind),
            may_write_level_5: host.system.may_write_level_5(),
            ready: self.ready.clone(),
            now_ms: u64::try_from(host.system.env().clock.wall().as_millis()).unwrap_or(u64::MAX),
            value_bytes_max: value_bytes_max(turn),
        }
    }

    fn advance_workflow(&mut self, turn: &mut dyn ShardTurn, name: &WorkflowName) {
        let is_known = self.by_name.contains_key(name) || self.paused.contains(name);
        if self.is_erased(name) || (!is_known && !is_marked_runnable(turn, name)) {
            return self.parked.forget(name);
        }
        match self.take_execution(turn, name) {
            Ok(Some(mut execution)) => {
                if self.paused.remove(name) {
                    execution.resume_if_unreadable();
                }
                self.parked.unpark(&mut execution);
                self.run_execution(turn, &mut execution);
                if !self.is_erased(name) && !self.parked.park(&mut execution) {
                    self.put(execution);
                }
            }
            Ok(None) => self.parked.forget(name),
            Err(Unhandled::Paged) => self.unread.push(name.clone()),
            Err(Unhandled::Refused(refusal)) => {
                self.parked.forget(name);
                tracing::error!(
                    node = %self.host.system.name(), entity = name.entity(), id = name.id(), cause = %refusal.cause(),
                    "a workflow cannot be read, and waits for the shard's next host: upgrade or restart this node"
                );
            }
        }
    }

    fn run_execution(&mut self, turn: &mut dyn ShardTurn, execution: &mut Execution) {
        let host = self.host.clone();
        let env = self.execution_env(turn, &host, execution.name.kind());
        let clock = &*host.system.env().clock;
        let mut timer = WorkTimer::start(clock);
        for _ in 0..BATCH_MAX {
            let name = &execution.name;
            let need = match turn.shard().quarantine.admit(name.entity(), UserWork::workflow(name.id())) {
                Ok(_running) => execution.advance(&env),
                Err(_) => return self.set_aside(turn, execution),
            };
            timer.lap(clock);
            match need {
                ExecutionNeed::Write => self.write_execution(turn, execution),
                ExecutionNeed::Change(step) => match self.prepare_entity(turn, &execution.name) {
                    Ok(true) => {
                        if self.change_entity(turn, execution, step, &env).is_break() {
                            return self.unread.push(execution.name.clone());
                        }
                    }
                    Ok(false) => return execution.postpone(step),
                    Err(TurnRefusal::SetAside) => return self.set_aside(turn, execution),
                    Err(refusal) => execution
                        .pause(format!("step {step:?}: its entity cannot wake up: {}", refusal.cause())),
                },
                ExecutionNeed::Progress => match self.prepare_entity(turn, &execution.name) {
                    Ok(true) => {
                        if self.update_progress(turn, execution).is_break() {
                            return self.unread.push(execution.name.clone());
                        }
                    }
                    // The attempt's timeout has to wake the workflow meanwhile.
                    Ok(false) => return execution.task.iter().for_each(WorkflowTask::rest),
                    Err(TurnRefusal::SetAside) => return self.set_aside(turn, execution),
                    Err(refusal) => {
                        execution.pause(format!("its entity cannot wake up: {}", refusal.cause()))
                    }
                },
                ExecutionNeed::Nothing => return,
            }
            if self.is_erased(&execution.name) {
                return;
            }
            timer.lap(clock);
            if !turn.has_room() || !has_time_for_workflows() {
                break;
            }
        }
        self.write_execution(turn, execution);
        self.queue(execution.name.clone());
    }

    fn set_aside(&mut self, turn: &mut dyn ShardTurn, execution: &mut Execution) {
        if execution.is_runnable {
            execution.pause(format!("{PAUSE_REASON}, and `synod entities release` resumes it"));
        }
        self.write_execution(turn, execution);
    }

    fn write_execution(&mut self, turn: &mut dyn ShardTurn, execution: &mut Execution) {
        if !execution.changes.is_empty() {
            let round = turn.stage(std::mem::take(&mut execution.changes));
            self.written(execution, round);
        }
    }

    /// Whether the workflow's entity is awake. If not, the workflow is advanced again once it can wake.
    fn prepare_entity(&mut self, turn: &mut dyn ShardTurn, name: &WorkflowName) -> Result<bool, TurnRefusal> {
        let entity = name.entity();
        match turn.prepare_entity(entity)? {
            EntityReadiness::Awake => return Ok(true),
            EntityReadiness::After(round) => {
                self.unsettled.insert((round, name.clone()));
            }
            EntityReadiness::Locked => _ = self.locked.insert(name.clone()),
            EntityReadiness::Paged => self.unread.push(name.clone()),
        }
        Ok(false)
    }

    /// Runs a step's closure. What it does to the entity and its result go into one round. Breaks if it needs rows from the disk.
    fn change_entity(
        &mut self,
        turn: &mut dyn ShardTurn,
        execution: &mut Execution,
        step: String,
        env: &ExecutionEnv<'_>,
    ) -> ControlFlow<()> {
        let Some(change) = execution.take_change(&step) else { return ControlFlow::Continue(()) };
        let span = execution.step_span(&step);
        let _entered = span.as_ref().map(TraceSpan::enter);
        let name = execution.name.clone();
        let round_bytes_max = turn.shard().round_bytes_max;
        let check = |result: &Bytes, changed: &Changed| {
            check_value(result, env.value_bytes_max)?;
            check_size(size_of_all(&changed.actions) + result.len() + ENTRY_HEAD_BYTES, round_bytes_max)
        };
        let _running = turn.shard().quarantine.enter(name.entity(), UserWork::workflow(name.id()));
        match turn.run_work(name.entity(), EntityWork::Change(change), &check) {
            Ok((_, changed)) if erases(&changed.actions) => {
                self.write_execution(turn, execution);
                self.erase(name.entity(), turn.stage_work(name.entity(), changed));
            }
            Ok((result, mut changed)) => {
                execution.store(step, Ok(result), env);
                changed.actions.append(&mut execution.changes);
                let round = turn.stage_work(name.entity(), changed);
                self.written(execution, round);
            }
            Err(WorkFailure::Paged) => {
                execution.task.iter_mut().for_each(|task| task.unread_change = Some(step.clone()));
                execution.postpone(step);
                return ControlFlow::Break(());
            }
            Err(WorkFailure::Failed(reason)) => {
                execution.fail(step, CallError::retry(reason), Outcome::NotExecuted, env)
            }
        }
        ControlFlow::Continue(())
    }

    /// The next workflows that wait for a record on the disk. `None` while a batch is being read.
    pub(crate) fn begin_read(&mut self) -> Option<Vec<WorkflowName>> {
        if self.unread.is_empty() || std::mem::replace(&mut self.is_reading, true) {
            return None;
        }
        Some(self.unread.split_off(self.unread.len().saturating_sub(BATCH_MAX)))
    }

    /// Advances a batch while `turn` has its records.
    pub(crate) fn end_read(&mut self, turn: &mut dyn ShardTurn, batch: Vec<WorkflowName>) {
        self.is_reading = false;
        for (place, name) in batch.into_iter().enumerate() {
            // The others are read again, so each read has to make progress.
            let has_time = place == 0 || has_time_for_workflows();
            if turn.tenure().is_some() && turn.has_room() && has_time {
                self.advance_workflow(turn, &name);
            } else {
                self.queue(name);
            }
        }
    }
}

/// The changes of a step with such a value fit into a round.
pub(crate) fn value_bytes_max(turn: &dyn ShardTurn) -> usize {
    VALUE_BYTES_MAX.min(turn.shard().round_bytes_max / 4)
}

/// Fails if an entity's answer is too large for the result of a step.
pub(super) fn check_value(value: &Bytes, most: usize) -> Result<(), Failed> {
    let bytes = value.len();
    if bytes <= most {
        return Ok(());
    }
    Err(Failed::at_limit(Cause::TooLarge, format!("its result has {bytes} bytes, and the maximum is {most}")))
}

fn is_marked_runnable(turn: &dyn ShardTurn, name: &WorkflowName) -> bool {
    let marker = name.record(SideRecord::Runnable);
    turn.shard().journal.inspect(|journal| journal.records().pinned(&marker).is_some())
}
