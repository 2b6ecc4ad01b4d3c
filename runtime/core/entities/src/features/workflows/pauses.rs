//! Pauses a workflow, and ends its pause. Only a forced resume lets a program go on that contradicts the history.

use bytes::Bytes;

use crate::features::workflows::execution::{Execution, ExecutionEnv};
use crate::model::workflow_steps::error::{StepError, shortened};
use crate::model::workflow_steps::history::HistoryEntry;
use crate::model::workflow_steps::step_record::StepChange;
use crate::persistence::change::EntityAction;
use crate::persistence::side_records::SideRecord;

/// How the reason for a pause begins that only a resume may end, and no cancel.
pub(super) const PROGRAM_CHANGED: &str = "the program has changed, and";
/// How the reason begins for a pause at a step that follows a cancel. The same requests end it.
const CANCELLED: &str = "it was cancelled, and";
/// How the risk begins that a step is an earlier one under a new name.
pub(super) const NEW_STEP: &str = "the new step";
/// How the advice in those reasons begins. Its rest differs between releases.
const ADVICE: &str = ": deploy one that";
const UNKNOWN_STATE: &str = "it cannot read a state in the signal";
/// Parts of the reasons for which a program pauses at a later version of a state. Earlier releases store them too.
const UNREADABLE: [&str; 6] = [
    UNKNOWN_STATE,
    "this program cannot read its arguments",
    ": its stored result is no ",
    ": its stored answers do not fit",
    ": it has the unknown field ",
    ": its entity cannot wake up",
];

impl Execution {
    /// Drops the function, and waits for an operator.
    pub(crate) fn pause(&mut self, reason: String) {
        let (entity, id, reason) = (self.name.entity(), self.name.id(), shortened(reason));
        tracing::warn!(
            entity,
            id,
            reason,
            "a workflow pauses: remove the cause, then run `synod workflows resume`"
        );
        self.record(HistoryEntry::Paused(reason));
        self.change(SideRecord::Paused, EntityAction::State(Bytes::new()));
        self.stop();
    }

    /// Pauses, unless an operator has just accepted this same risk. It then replays without the checks.
    pub(super) fn pause_for_risk(&mut self, risk: &str) {
        let cure = "keeps the old code for old runs with flow.patched, or resume with --force";
        let reason = shortened(format!("{PROGRAM_CHANGED} {risk}{ADVICE} {cure}"));
        let accepted = self.history.run.resumed_from.as_deref().and_then(contradiction_in);
        // Each replay of a loop over a `HashMap` meets this risk at another step.
        let is_other_order =
            risk.starts_with(NEW_STEP) && accepted.is_some_and(|it| it.trim_start().starts_with(NEW_STEP));
        if is_other_order || accepted == contradiction_in(&reason) {
            self.task = None;
            return self.record(HistoryEntry::ErrorSkipped);
        }
        self.pause(reason);
    }

    /// Waits for a program that says whether the step runs. After a forced resume, the step fails with `error`.
    pub(super) fn pause_after_cancel(&mut self, step: String, error: StepError, env: &ExecutionEnv<'_>) {
        let question = format!("the program does not say whether step {step:?} still runs");
        let cure = "takes it with flow.without_cancel() to run it or with flow.strict() to fail it";
        let reason =
            shortened(format!("{CANCELLED} {question}{ADVICE} {cure}, or fail it with resume --force"));
        if self.history.run.resumed_from.as_ref() == Some(&reason) {
            return self.store(step, Err(error), env);
        }
        self.pause(reason);
    }

    /// Keeps an accepted signal for a program that reads it. Only a forced resume drops it.
    pub(super) fn pause_for_signal(&mut self, step: String) {
        let cure = "can, or drop the signal with resume --force";
        let reason = shortened(format!("{PROGRAM_CHANGED} {UNKNOWN_STATE} {step:?}{ADVICE} {cure}"));
        if self.history.run.resumed_from.as_ref() == Some(&reason) {
            return self.drop_signal(step, "a forced resume dropped its signal".to_owned());
        }
        self.pause(reason);
    }

    pub(super) fn drop_signal(&mut self, step: String, reason: String) {
        self.record(HistoryEntry::Step(step, StepChange::SignalDropped(reason)));
    }

    /// Ends a pause for a value that an earlier owner could not read. It pauses again if this one cannot either.
    pub(super) fn resume_if_unreadable(&mut self) {
        let reason = self.history.paused.as_deref().unwrap_or_default();
        if UNREADABLE.iter().any(|it| reason.contains(*it)) && !reason.contains(" failed at attempt ") {
            self.resume();
        }
    }

    /// Why it is paused, if only another program or a forced resume can end that.
    pub(super) fn contradiction(&self) -> Option<&str> {
        contradiction_in(self.history.paused.as_deref()?)
    }

    /// Ends a pause. A workflow that only waits is replayed, so that it meets a changed program.
    pub(super) fn resume(&mut self) {
        if self.contradiction().is_some() {
            // In all releases, the entry of a resume accepts the last reason.
            self.record(HistoryEntry::Paused(String::new()));
        }
        self.force_resume();
    }

    /// The same, and the replay goes on if it meets the contradiction of this pause again.
    pub(super) fn force_resume(&mut self) {
        if self.history.paused.is_some() {
            self.change(SideRecord::Paused, EntityAction::Delete);
            self.record(HistoryEntry::Resumed);
        }
        self.mark_runnable();
    }
}

fn contradiction_in(reason: &str) -> Option<&str> {
    let text = reason.strip_prefix(PROGRAM_CHANGED).or_else(|| reason.strip_prefix(CANCELLED))?;
    Some(text.rsplit_once(ADVICE).map_or(text, |(contradiction, _)| contradiction))
}
