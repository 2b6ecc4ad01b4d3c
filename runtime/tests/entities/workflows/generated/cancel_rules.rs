//! What a cancel does to one step of a workflow whose code has not changed.

use super::generator::Scenario;
use super::interpreter::{Path, Visit};
use super::program::{Action, Attempts, Mode};
use super::record::{Record, Seen, step_after_cancel};

/// The rule that the last visit of a step breaks. The function first took a cancel error at `noticed`.
pub(super) fn broken_cancel_rule(
    scenario: Scenario,
    record: &Record,
    path: &Path,
    visit: &Visit,
    noticed: usize,
) -> Option<&'static str> {
    let is_cancelled = matches!(visit.seen, Some(Seen::Cancelled(_)));
    let Some(cancelled_ms) = record.cancelled_ms.filter(|_| visit.step.mode != Mode::WithoutCancel) else {
        return is_cancelled.then_some("only a cancel cancels, and no step of without_cancel");
    };
    if !scenario.is_lax && visit.step.mode == Mode::Ordinary {
        if path.visits.iter().any(|it| it.name == visit.name && may_record_call(path, it)) {
            return (is_cancelled && !visit.is_reentry)
                .then_some("the steps that record a call get no cancel");
        }
        let is_skipped = is_cancelled && visit.entered >= noticed && !visit.is_reentry;
        let has_paused = record.pauses.iter().any(|reason| step_after_cancel(reason).is_some());
        if is_skipped && !visit.step.action.is_wait() && !has_paused {
            return Some("no effect is skipped after a cancel without a pause");
        }
    }
    if scenario.is_lax && visit.entered >= noticed && visit.step.mode == Mode::Ordinary {
        // A dropped name keeps its result, which may be that error.
        return (is_cancelled && !visit.is_reentry).then_some("ordinary steps run after a cancel");
    }
    let (entered_ms, effect) = (record.entered_ms[&visit.name], record.effects_of(&visit.name).next());
    let has_result = visit.seen.is_some() && !is_cancelled;
    if visit.entered >= noticed && !visit.is_reentry {
        return (has_result || effect.is_some()).then_some("strict steps keep failing");
    }
    if visit.step.action.is_wait() {
        let is_it = |value: Option<u64>| value.is_some() && value.map(Seen::Value) == visit.seen;
        let signal = record.signals.iter().find(|sent| is_it(sent.signal.value));
        let came_ms = signal.map_or(earliest_end_ms(record, visit), |sent| sent.sent_ms);
        return (has_result && came_ms > cancelled_ms).then_some("a cancel fails every wait");
    }
    let begins_late = effect.is_some_and(|effect| match visit.step.action {
        Action::Change => effect.at_ms > cancelled_ms,
        // A later run cannot know whether an earlier one began the call.
        Action::Call if effect.run == 0 => effect.at_ms > cancelled_ms,
        Action::Call => entered_ms > cancelled_ms && visit.entered > 0,
        _ => entered_ms > cancelled_ms,
    });
    if begins_late {
        return Some("no step begins after a cancel");
    }
    let is_polled = !visit.was_unpolled && !visit.is_reentry && visit.step.action != Action::Child;
    let succeeds = matches!(visit.step.attempts, Attempts::Succeed | Attempts::JustInTime);
    (is_polled && succeeds && effect.is_some() && visit.left >= noticed)
        .then_some("running steps give their results before a cancel")
}

/// Whether it is a step at an entity that follows a finished call, with only such steps in between or beside the call.
pub(super) fn may_record_call(path: &Path, visit: &Visit) -> bool {
    let is_at_entity = |it: &Visit| matches!(it.step.action, Action::Change | Action::Ask);
    let finished =
        || path.visits.iter().filter(|it| matches!(it.seen, Some(Seen::Value(_) | Seen::Failed(_))));
    let Some(before) = finished().find(|it| it.left == visit.entered) else { return false };
    let has_call_beside = finished()
        .any(|it| it.step.action == Action::Call && before.entered < it.left && it.left < before.left);
    is_at_entity(visit)
        && (before.step.action == Action::Call
            || (is_at_entity(before) && (has_call_beside || may_record_call(path, before))))
}

/// A host's clock counts whole milliseconds.
pub(super) fn earliest_end_ms(record: &Record, visit: &Visit) -> u64 {
    (record.entered_ms[&visit.name] + visit.step.ms).saturating_sub(2)
}
