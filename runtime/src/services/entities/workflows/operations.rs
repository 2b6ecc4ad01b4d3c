//! Applies a request to a workflow that exists: a repeated start, a signal, a timer, a reply, or the word of an operator.

use bytes::Bytes;

use crate::services::entities::workflows::execution::{Execution, ExecutionEnv};
use crate::services::entities::workflows::history::{HistoryEntry, StepChange, StepState, WorkflowEnd};
use crate::services::entities::workflows::messages::{WorkflowOperation, WorkflowReply};

/// Maximum number of signals that a workflow holds without waiting for them.
const EARLY_SIGNALS_MAX: usize = 64;

impl Execution {
    /// Repeating an operation changes nothing more.
    pub(crate) fn apply(&mut self, operation: WorkflowOperation, env: &ExecutionEnv<'_>) -> WorkflowReply {
        let history = &self.history;
        match operation {
            WorkflowOperation::Start { workflow, input } => {
                if !env.workflows.is_same_start(history, &workflow, &input) {
                    return WorkflowReply::Conflict;
                }
            }
            WorkflowOperation::Cancel if history.cancelled.is_some() => {}
            WorkflowOperation::Kill if matches!(history.ended, Some((WorkflowEnd::Killed, _))) => {}
            _ if history.ended.is_some() => return WorkflowReply::TooLate,
            WorkflowOperation::Signal { step, value } => return self.signal(step, value, env),
            WorkflowOperation::Cancel => {
                self.record(HistoryEntry::Cancelled);
                self.resume();
            }
            WorkflowOperation::Resume => self.resume(),
            WorkflowOperation::Kill => self.end(WorkflowEnd::Killed, env),
            WorkflowOperation::Timer { nonce, step } => {
                if nonce == history.nonce && matches!(history.state_of(&step), StepState::Waiting(_)) {
                    self.record(HistoryEntry::Step(step, StepChange::Due));
                }
            }
            WorkflowOperation::Reply { nonce, step, answer } => {
                if nonce == history.nonce && *history.state_of(&step) == StepState::Asked {
                    match answer {
                        Ok(answer) => self.store(step, Ok(answer), env),
                        Err(reason) => self.record(HistoryEntry::Step(step, StepChange::Refused(reason))),
                    }
                }
            }
        }
        WorkflowReply::Accepted
    }

    /// The first signal of a name counts. It is no result until a step that waits for a signal takes it.
    fn signal(&mut self, step: String, value: Bytes, env: &ExecutionEnv<'_>) -> WorkflowReply {
        let (history, options) = (&self.history, &env.workflows.options);
        // The step may still drop the first one for its type, so the sender of another value has to know.
        if let Some((_, first)) = history.steps.get(&step).and_then(|record| record.signal.as_ref()) {
            return if *first == value { WorkflowReply::Accepted } else { WorkflowReply::SignalPending };
        }
        // Signals alone must not take the workflow to a limit.
        let is_full = match history.state_of(&step) {
            StepState::Done(_, Ok(taken)) if !taken.is_empty() => return WorkflowReply::Accepted,
            StepState::Done(..) | StepState::Due(_) => return WorkflowReply::TooLate,
            StepState::Waiting(_) => history.bytes > options.bytes_max,
            StepState::Open | StepState::Asked | StepState::Refused(_) => {
                history.signals as usize >= EARLY_SIGNALS_MAX.min(options.steps_max.div_ceil(2))
                    || history.bytes + value.len() > options.bytes_max / 2
            }
        };
        if is_full || history.dropped_bytes > options.bytes_max {
            return WorkflowReply::TooManySignals;
        }
        self.record(HistoryEntry::Step(step, StepChange::Signalled(value)));
        WorkflowReply::Accepted
    }
}
