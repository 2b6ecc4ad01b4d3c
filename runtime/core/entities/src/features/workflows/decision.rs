//! Decides what happens next to one step that a workflow's function awaits.

use bytes::Bytes;
use synod_protocols::Outcome;

use crate::model::stored_schema::declared::has_unknown_state;
use crate::model::workflow_steps::error::{CallError, StepError, shortened};
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::pending::{
    CancelMode, PendingStep, PendingSteps, StepAction, StepPhase, StepTimer, WorkflowStart,
};
use crate::model::workflow_steps::step_record::{StepRecord, StepResult, StepState};
use crate::persistence::outbox::OutboxMessage;

#[derive(Debug)]
pub(crate) enum StepDecision {
    Nothing,
    /// Offer the function the stored result.
    Offer,
    /// The same for the error of a cancel, once no step runs.
    OfferCancel,
    CancelChild,
    /// End the running attempt of a call with the error of a cancel.
    Interrupt,
    Store(StepResult),
    /// The step is [undecided](PendingStep::is_undecided). It would fail with this error.
    PauseAfterCancel(StepError),
    /// An attempt has failed. Says whether the step may have had its effect.
    Fail(CallError, Outcome),
    DropSignal(String),
    /// The signal may have a later version of a state.
    KeepSignal,
    /// Store that the call waits for a permit, so that a cancel ends it on any host.
    Queue,
    /// Begin the step, or its next attempt.
    Begin(StepStart),
}

#[derive(Debug)]
pub(crate) enum StepStart {
    Change,
    Ask(OutboxMessage),
    Call,
    Timer(StepTimer),
    Child(WorkflowStart),
    Continue(WorkflowStart),
}

pub(crate) fn decide(
    (name, step): (&str, &PendingStep),
    history: &WorkflowHistory,
    steps: &PendingSteps,
) -> StepDecision {
    let (record, cancel) = (history.record_of(name), cancel_for(step, history));
    match (&step.phase, &record.state) {
        (StepPhase::Offered(_) | StepPhase::Taken, _) => return StepDecision::Nothing,
        (_, StepState::Done(_, Err(error))) if error.is_cancelled() && !steps.has_taken_cancel => {
            return StepDecision::OfferCancel;
        }
        (_, StepState::Done(..)) => return StepDecision::Offer,
        (_, StepState::Child { is_cancelled: false, .. }) if cancel.is_some() => {
            return StepDecision::CancelChild;
        }
        (StepPhase::Running, _) if cancel.is_some() && step.is_interruptible() => {
            return StepDecision::Interrupt;
        }
        // A cancel interrupts no others: the function has to learn what they did.
        (StepPhase::Running, _) | (_, StepState::Asked | StepState::Child { .. }) => {
            return StepDecision::Nothing;
        }
        (StepPhase::Attempted(Ok(value)), _) => return StepDecision::Store(Ok(value.clone())),
        (StepPhase::Attempted(Err(error)), _) => return StepDecision::Fail(error.clone(), Outcome::Unknown),
        (_, StepState::Refused(reason)) => {
            return StepDecision::Fail(CallError::retry(reason), Outcome::NotExecuted);
        }
        (
            StepPhase::Idle | StepPhase::Uncommitted(_) | StepPhase::Allowed,
            StepState::Open | StepState::Queued | StepState::Waiting(_) | StepState::Due(_),
        ) => {}
    }
    let is_in_time = |at: u64| cancel.is_none_or(|cancel| at < cancel && !step.follows_cancel);
    if let Some((_, decision)) = arrival(step, record, history).filter(|(at, _)| is_in_time(*at)) {
        return decision;
    }
    if let Some(outcome) = cancel.and_then(|cancel| cancellable((name, step), history, steps, cancel)) {
        let error = StepError::cancelled(name, outcome);
        if step.is_undecided() {
            return StepDecision::PauseAfterCancel(error);
        }
        return StepDecision::Store(Err(error));
    }
    let is_unattempted = step.is_first_attempt && record.state == StepState::Open && record.failure.is_none();
    if step.phase == StepPhase::Allowed
        && step.permit.waits_long()
        && is_unattempted
        && matches!(step.action, StepAction::Call)
    {
        return StepDecision::Queue;
    }
    if matches!(record.state, StepState::Waiting(_)) || step.phase == StepPhase::Allowed {
        return StepDecision::Nothing;
    }
    StepDecision::Begin(match &step.action {
        StepAction::Change(_) => StepStart::Change,
        StepAction::Ask(message) => StepStart::Ask(message.clone()),
        StepAction::Call | StepAction::DelayedAsk => StepStart::Call,
        StepAction::Child(start) => StepStart::Child(start.clone()),
        StepAction::Continue(start) => StepStart::Continue(start.clone()),
        StepAction::Sleep(timer) | StepAction::Signal(timer, ..) => StepStart::Timer(*timer),
    })
}

/// The position of a cancel that applies to the step. Without observations, only one lenient step gets it.
pub(super) fn cancel_for(step: &PendingStep, history: &WorkflowHistory) -> Option<u64> {
    let is_for_all = history.run.is_observed || step.policy.cancel != CancelMode::Lenient;
    if is_for_all { history.cancelled } else { history.pending_cancel() }.filter(|_| step.is_cancellable)
}

/// The end of a wait, and its position. No signal is accepted after its deadline.
fn arrival(
    step: &PendingStep,
    record: &StepRecord,
    history: &WorkflowHistory,
) -> Option<(u64, StepDecision)> {
    match (&step.action, &record.signal, &record.state) {
        (StepAction::Signal(_, settings, check, finder), Some((position, value)), _) => {
            let dropped = |error| shortened(format!("a signal of another type was dropped: {error}"));
            let checked = history.signal_refusals().during(|| check(settings, value));
            let decision = checked.map(|()| StepDecision::Store(Ok(value.clone())));
            if decision.is_err() && has_unknown_state(settings, value, *finder) {
                return Some((*position, StepDecision::KeepSignal));
            }
            Some((*position, decision.unwrap_or_else(|error| StepDecision::DropSignal(dropped(error)))))
        }
        (StepAction::Signal(..) | StepAction::Sleep(_), _, StepState::Due(position)) => {
            Some((*position, StepDecision::Store(Ok(Bytes::new()))))
        }
        _ => None,
    }
}

/// The outcome with which the step receives a cancel. A call that may have begun is repeated instead, unless it is interruptible.
fn cancellable(
    (name, step): (&str, &PendingStep),
    history: &WorkflowHistory,
    steps: &PendingSteps,
    cancel: u64,
) -> Option<Outcome> {
    let record = history.record_of(name);
    let may_have_begun = if history.run.is_observed {
        record.trail.has_effect && !step.is_first_attempt && record.state != StepState::Queued
    } else {
        step.reached_at < cancel.min(steps.doubtful_before)
    };
    match step.action {
        StepAction::Call if record.failure.is_some() => Some(Outcome::Unknown),
        StepAction::Call if may_have_begun && step.is_interruptible() => Some(Outcome::Unknown),
        // The function may be compensating already.
        StepAction::Call if may_have_begun => steps.has_taken_cancel.then_some(Outcome::Unknown),
        StepAction::Call
        | StepAction::Change(_)
        | StepAction::Ask(_)
        | StepAction::DelayedAsk
        | StepAction::Child(_)
        | StepAction::Continue(_)
        | StepAction::Sleep(_)
        | StepAction::Signal(..) => Some(Outcome::NotExecuted),
    }
}
