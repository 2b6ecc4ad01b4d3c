//! Decides whether a signal counts, and keeps account of signals beyond the end of a run.

use bytes::Bytes;
use synod_wire::address::stable_hash;
use synod_wire::error::Cause;

use crate::features::workflows::execution::{Execution, ExecutionEnv};
use crate::features::workflows::task::TaskPoll;
use crate::messages::workflows::WorkflowReply;
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::repetition::legacy::spelt_numbers::repeats_spelt;
use crate::model::turn_failure::TurnRefusal;
use crate::model::workflow_steps::history::{HistoryEntry, WorkflowHistory};
use crate::model::workflow_steps::pending::StepAction;
use crate::model::workflow_steps::step_record::{StepChange, StepRecord, StepState};

/// Maximum number of signals that a workflow holds without waiting for them.
const EARLY_SIGNALS_MAX: usize = 64;

impl Execution {
    /// Accepts a value exactly if it counts, or still can. [`TurnRefusal::Undecided`] says that this is not known yet.
    pub(super) fn signal(
        &mut self,
        step: String,
        value: Bytes,
        env: &ExecutionEnv<'_>,
    ) -> Result<WorkflowReply, TurnRefusal> {
        let (history, options) = (&self.history, &env.workflows.options);
        let is_same = |first: u64| first == fingerprint(&value) || repeats_spelt(&value, (first, &[]));
        let repeat = |first, other| Ok(if is_same(first) { WorkflowReply::Accepted } else { other });
        if let Some(first) = history.counted_signal(&step) {
            return repeat(first, WorkflowReply::TooLate);
        }
        let record = history.record_of(&step);
        // The step may still drop the first one for its type, so the sender of another value has to know.
        if let Some((_, first)) = &record.signal {
            return repeat(fingerprint(first), WorkflowReply::SignalPending);
        }
        // Signals alone must not take the workflow to a limit.
        let is_full = match &record.state {
            _ if history.ended.is_some() || record.trail.has_effect => return Ok(WorkflowReply::TooLate),
            StepState::Done(_, Ok(first)) if !first.is_empty() => {
                return repeat(fingerprint(first), WorkflowReply::TooLate);
            }
            StepState::Done(..) | StepState::Due(_) => return Ok(WorkflowReply::TooLate),
            // A loop may enter the step again after the one that runs.
            _ if record.trail.is_dropped && history.steps.values().any(|step| is_running(step, self)) => {
                return Err(TurnRefusal::Undecided);
            }
            _ if record.trail.is_dropped => return Ok(WorkflowReply::TooLate),
            StepState::Waiting(_) => history.bytes > options.bytes_max,
            StepState::Open
            | StepState::Queued
            | StepState::Asked
            | StepState::Refused(_)
            | StepState::Child { .. } => {
                history.signals as usize >= EARLY_SIGNALS_MAX.min(options.steps_max.div_ceil(2))
                    || history.bytes + value.len() > options.bytes_max / 2
            }
        };
        if is_full || history.dropped_bytes > options.bytes_max {
            return Ok(WorkflowReply::TooManySignals);
        }
        let reply = self.check_type(&step, &value, env)?;
        if reply == WorkflowReply::Accepted {
            self.record(HistoryEntry::Step(step, StepChange::Signalled(value)));
        }
        Ok(reply)
    }

    /// At the end of a run, keeps which signals counted, and the names of the others.
    pub(super) fn close_signals(&mut self, env: &ExecutionEnv<'_>) {
        let WorkflowHistory { steps, run, .. } = &mut self.history;
        let known = run.untaken_signals.len();
        for (name, step) in &*steps {
            match &step.state {
                StepState::Done(_, Ok(value)) if step.trail.is_signal && step.trail.taken.is_some() => {
                    run.counted_signals.push((stable_hash(name.as_bytes()), fingerprint(value)));
                }
                _ if step.trail.is_signal || step.signal.is_some() => run.untaken_signals.push(name.clone()),
                _ => {}
            }
        }
        // Each list takes at most half as much as a value, so the state fits into a round.
        run.untaken_signals.truncate(env.value_bytes_max / 512);
        run.counted_signals.drain(..run.counted_signals.len().saturating_sub(env.value_bytes_max / 64));
        if let Some(signal) = run.untaken_signals.get(known) {
            let (entity, id) = (self.name.entity(), self.name.id());
            tracing::warn!(
                entity,
                id,
                signal,
                "a workflow never took a signal that it accepted: `synod workflows show` lists all"
            );
        }
    }

    /// Only the function knows a step's type, so this replays it. It would do so for the signal anyway.
    fn check_type(
        &mut self,
        step: &str,
        value: &Bytes,
        env: &ExecutionEnv<'_>,
    ) -> Result<WorkflowReply, TurnRefusal> {
        let is_paused = self.history.paused.is_some();
        if self.task.is_none()
            && (!is_paused || matches!(self.history.state_of(step), StepState::Waiting(_)))
            && self.spawn(self.history.length + 1, env).is_ok()
        {
            // The next replay meets the fault again, and pauses.
            self.task.take_if(|task| matches!(task.run(&self.history), TaskPoll::Fault(_)));
        }
        let temporary = self.task.take_if(|_| is_paused);
        let steps = temporary.as_ref().or(self.task.as_ref()).map(|task| task.scope.steps.borrow());
        match steps.as_ref().and_then(|steps| steps.by_name.get(step)).map(|step| &step.action) {
            Some(StepAction::Signal(_, settings, check, _)) => {
                let checked = self.history.signal_refusals().during(|| check(settings, value));
                checked.map(|()| WorkflowReply::Accepted).map_err(|_| TurnRefusal::Error(Cause::Decode))
            }
            Some(_) => Ok(WorkflowReply::TooLate),
            None => Ok(WorkflowReply::Accepted),
        }
    }
}

impl WorkflowHistory {
    /// The fingerprint of the value that a finished run took under this name.
    pub(super) fn counted_signal(&self, step: &str) -> Option<u64> {
        let name = stable_hash(step.as_bytes());
        self.run.counted_signals.iter().find(|(other, _)| *other == name).map(|(_, value)| *value)
    }
}

/// That includes the wait for its next attempt, and a result that the function is about to take.
fn is_running(step: &StepRecord, execution: &Execution) -> bool {
    let goes_on = match step.state {
        StepState::Open
        | StepState::Queued
        | StepState::Asked
        | StepState::Waiting(_)
        | StepState::Due(_)
        | StepState::Refused(_) => true,
        StepState::Done(..) => execution.is_runnable,
        StepState::Child { .. } => false,
    };
    goes_on && step.trail.has_effect && step.trail.is_awaited() && !step.trail.is_passed
}
