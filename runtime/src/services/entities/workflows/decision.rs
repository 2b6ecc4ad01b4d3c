//! Decides what happens next to one step that a workflow's function awaits.

use bytes::Bytes;
use synod_protocols::Outcome;

use crate::services::entities::persistence::outbox::OutboxMessage;
use crate::services::entities::workflows::error::{CallError, StepError, shortened};
use crate::services::entities::workflows::history::{StepRecord, StepResult, StepState, WorkflowHistory};
use crate::services::entities::workflows::pending::{PendingStep, StepAction, StepPhase, StepTimer};

#[derive(Debug)]
pub(crate) enum StepDecision {
    Nothing,
    /// Give the function the result at this position.
    Release(u64, StepResult),
    Store(StepResult),
    /// An attempt has failed. Says whether the step may have had its effect.
    Fail(CallError, Outcome),
    DropSignal(String),
    /// Begin the step, or its next attempt.
    Begin(StepStart),
}

#[derive(Debug)]
pub(crate) enum StepStart {
    Change,
    Ask(OutboxMessage),
    Call,
    Timer(StepTimer),
}

/// `doubtful_before` is that of [`PendingSteps`](super::pending::PendingSteps).
pub(crate) fn decide(
    (name, step): (&str, &PendingStep),
    history: &WorkflowHistory,
    doubtful_before: u64,
) -> StepDecision {
    let unknown = StepRecord::default();
    let record = history.steps.get(name).unwrap_or(&unknown);
    match (&step.phase, &record.state) {
        (StepPhase::Released(_), _) => return StepDecision::Nothing,
        (_, StepState::Done(position, result)) => return StepDecision::Release(*position, result.clone()),
        // A cancel interrupts neither: the function has to learn what they did.
        (StepPhase::Running, _) | (_, StepState::Asked) => return StepDecision::Nothing,
        (StepPhase::Attempted(Ok(value)), _) => return StepDecision::Store(Ok(value.clone())),
        (StepPhase::Attempted(Err(error)), _) => return StepDecision::Fail(error.clone(), Outcome::Unknown),
        (_, StepState::Refused(reason)) => {
            return StepDecision::Fail(CallError::retry(reason), Outcome::NotExecuted);
        }
        (
            StepPhase::Idle | StepPhase::Uncommitted(_) | StepPhase::Allowed,
            StepState::Open | StepState::Waiting(_) | StepState::Due(_),
        ) => {}
    }
    let cancel = history.pending_cancel().filter(|_| step.policy.takes_cancel);
    if let Some((_, decision)) = arrival(step, record).filter(|(at, _)| cancel.is_none_or(|it| *at < it)) {
        return decision;
    }
    if let Some(outcome) = cancel.and_then(|cancel| cancellable(step, record, cancel.min(doubtful_before))) {
        return StepDecision::Store(Err(StepError::cancelled(name, outcome)));
    }
    if matches!(record.state, StepState::Waiting(_)) || step.phase == StepPhase::Allowed {
        return StepDecision::Nothing;
    }
    StepDecision::Begin(match &step.action {
        StepAction::Change(_) => StepStart::Change,
        StepAction::Ask(message) => StepStart::Ask(message.clone()),
        StepAction::Call => StepStart::Call,
        StepAction::Sleep(timer) | StepAction::Signal(timer, _) => StepStart::Timer(*timer),
    })
}

/// The end of a wait, and its position. No signal is accepted after its deadline.
fn arrival(step: &PendingStep, record: &StepRecord) -> Option<(u64, StepDecision)> {
    match (&step.action, &record.signal, &record.state) {
        (StepAction::Signal(_, check), Some((position, value)), _) => {
            let dropped = |error| shortened(format!("a signal of another type was dropped: {error}"));
            let decision = check(value).map(|()| StepDecision::Store(Ok(value.clone())));
            Some((*position, decision.unwrap_or_else(|error| StepDecision::DropSignal(dropped(error)))))
        }
        (StepAction::Signal(..) | StepAction::Sleep(_), _, StepState::Due(position)) => {
            Some((*position, StepDecision::Store(Ok(Bytes::new()))))
        }
        _ => None,
    }
}

/// The outcome with which the step receives a cancel. A call that may have been interrupted is repeated instead, and leaves it to the next step.
fn cancellable(step: &PendingStep, record: &StepRecord, doubtful_before: u64) -> Option<Outcome> {
    match step.action {
        StepAction::Call if record.failure.is_some() => Some(Outcome::Unknown),
        StepAction::Call if step.reached_at < doubtful_before => None,
        StepAction::Call
        | StepAction::Change(_)
        | StepAction::Ask(_)
        | StepAction::Sleep(_)
        | StepAction::Signal(..) => Some(Outcome::NotExecuted),
    }
}
