//! Applies a request to a workflow that exists: a repeated start, a signal, a timer, a reply, or the word of an operator.

use synod_protocols::Outcome;

use crate::features::workflows::execution::{Execution, ExecutionEnv};
use crate::features::workflows::stepping::ExecutionNeed;
use crate::messages::workflows::{RECEIVER_ERASED, WorkflowOperation, WorkflowReply};
use crate::model::turn_failure::TurnRefusal;
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::history::{HistoryEntry, WorkflowEnd};
use crate::model::workflow_steps::step_record::{StepChange, StepResult, StepState};

/// Maximum number of writes after which a trial replay gives up.
const TRIAL_WRITES_MAX: usize = 64;

impl Execution {
    /// Repeating an operation changes nothing more.
    pub(crate) fn apply(
        &mut self,
        operation: WorkflowOperation,
        env: &ExecutionEnv<'_>,
    ) -> Result<WorkflowReply, TurnRefusal> {
        self.history.run.now_ms = env.now_ms;
        let history = &self.history;
        match operation {
            WorkflowOperation::Start { workflow, input } => {
                if !env.workflows.is_same_start(history, &workflow, &input) {
                    return Ok(WorkflowReply::Conflict);
                }
            }
            WorkflowOperation::StartChild { parent, .. } | WorkflowOperation::CancelChild { parent }
                if history.run.parent.as_ref() != Some(&parent) =>
            {
                return Ok(WorkflowReply::Conflict);
            }
            WorkflowOperation::StartChild { .. } => self.tell_parent(),
            WorkflowOperation::Signal { step, value } => return self.signal(step, value, env),
            WorkflowOperation::Refused { .. } => {}
            WorkflowOperation::Cancel | WorkflowOperation::CancelChild { .. }
                if history.cancelled.is_some() => {}
            WorkflowOperation::Kill if matches!(history.ended, Some((WorkflowEnd::Killed, _))) => {}
            _ if history.ended.is_some() => return Ok(WorkflowReply::TooLate),
            WorkflowOperation::Cancel | WorkflowOperation::CancelChild { .. } => {
                self.record(HistoryEntry::Cancelled);
                // A client must not let it go on with a program that does not fit.
                if self.contradiction().is_none() {
                    self.resume();
                }
            }
            WorkflowOperation::ChildEnded { nonce, step, end } => {
                if nonce == history.nonce && matches!(history.state_of(&step), StepState::Child { .. }) {
                    let result = self.result_of_child(&step, end);
                    self.store(step, result, env);
                }
            }
            WorkflowOperation::Resume if self.would_pause_again(env) => return Ok(WorkflowReply::NeedsForce),
            WorkflowOperation::Resume => self.resume(),
            WorkflowOperation::ForceResume => self.force_resume(),
            WorkflowOperation::Kill => self.end(WorkflowEnd::Killed, env),
            WorkflowOperation::Timer { nonce, .. } if nonce != history.nonce => {}
            WorkflowOperation::Timer { step, .. } => match history.state_of(&step) {
                StepState::Waiting(_) => self.record(HistoryEntry::Step(step, StepChange::Due)),
                StepState::Child { .. } => self.record(HistoryEntry::Step(step, StepChange::Overdue)),
                _ => {}
            },
            WorkflowOperation::Reply { nonce, step, answer } => {
                if nonce == history.nonce
                    && matches!(history.state_of(&step), StepState::Asked | StepState::Child { .. })
                {
                    match answer {
                        Ok(answer) => self.store(step, Ok(answer), env),
                        Err(reason) if reason == RECEIVER_ERASED => {
                            let error = StepError::failed(&step, reason, Outcome::NotExecuted);
                            self.store(step, Err(error), env);
                        }
                        Err(reason) => self.record(HistoryEntry::Step(step, StepChange::Refused(reason))),
                    }
                }
            }
        }
        Ok(WorkflowReply::Accepted)
    }

    /// Sets a timer anew that has come before its date.
    pub(super) fn postpone_timer(
        &mut self,
        timer: &WorkflowOperation,
        date_ms: u64,
        env: &ExecutionEnv<'_>,
    ) -> WorkflowReply {
        if let WorkflowOperation::Timer { nonce, step } = timer
            && *nonce == self.history.nonce
            && self.history.ended.is_none()
            && matches!(self.history.state_of(step), StepState::Waiting(_))
        {
            self.remind(step, date_ms - env.now_ms, Some(date_ms));
        }
        WorkflowReply::Accepted
    }

    /// Whether applying the operation runs the function.
    pub(super) fn replays_for(&self, operation: &WorkflowOperation) -> bool {
        matches!(operation, WorkflowOperation::Resume) && self.contradiction().is_some()
    }

    /// Whether this program still has the contradiction of the pause. It replays a copy, which stores nothing and makes no call.
    fn would_pause_again(&self, env: &ExecutionEnv<'_>) -> bool {
        let Some(contradiction) = self.contradiction() else { return false };
        let mut trial = Self::load(self.name.clone(), self.history.clone(), 0);
        trial.committed = None;
        trial.resume();
        for _ in 0..TRIAL_WRITES_MAX {
            trial.changes.clear();
            if !matches!(trial.advance(env), ExecutionNeed::Write) {
                break;
            }
        }
        trial.contradiction() == Some(contradiction)
    }

    /// A child that somebody else has cancelled counts as failed.
    fn result_of_child(&self, step: &str, end: WorkflowEnd) -> StepResult {
        let is_passed_on = matches!(self.history.state_of(step), StepState::Child { is_cancelled: true, .. })
            && self.history.trail_of(step).losses == 0;
        let failed = StepError::failed(step, "the child was killed or erased", Outcome::Unknown);
        match end {
            WorkflowEnd::Done(value) => Ok(value),
            WorkflowEnd::Failed(error)
                if error.is_cancelled() && is_passed_on && self.history.cancelled.is_some() =>
            {
                Err(StepError::cancelled(step, Outcome::Unknown).caused_by(error))
            }
            WorkflowEnd::Failed(error) => Err(failed.caused_by(error)),
            WorkflowEnd::Killed => Err(failed),
        }
    }
}
