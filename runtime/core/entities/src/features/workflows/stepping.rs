//! Runs the function of an execution, and carries out the decisions about its steps.

use bytes::Bytes;
use synod_actors::actor::number_of;
use synod_protocols::Outcome;
use synod_protocols::prng::Prng;
use synod_telemetry::TraceSpan;
use synod_wire::{WireId, encode_body};

use crate::features::workflows::decision::{StepDecision, StepStart, cancel_for, decide};
use crate::features::workflows::execution::{Execution, ExecutionEnv};
use crate::features::workflows::pauses::{NEW_STEP, PROGRAM_CHANGED};
use crate::features::workflows::replay::ReplayNote;
use crate::features::workflows::task::TaskPoll;
use crate::messages::transactions::TRANSACT_STEP;
use crate::messages::workflows::StepAsk;
use crate::model::entity::millis;
use crate::model::workflow_steps::error::{CallError, StepError};
use crate::model::workflow_steps::failures::FailedAttempt;
use crate::model::workflow_steps::history::{HistoryEntry, WorkflowEnd};
use crate::model::workflow_steps::pending::{ChangeFn, StepAction, StepPhase, StepTimer, WorkflowStart};
use crate::model::workflow_steps::step_record::{StepChange, StepResult, StepState};
use crate::persistence::annotations::trace_of_sends;
use crate::persistence::change::EntityAction;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::side_records::SideRecord;

/// Maximum number of entries that failures and races add to a history whose state does not fit into a round.
const ENTRIES_MAX: usize = 100_000;

/// What the host has to do before it advances the execution again.
pub(crate) enum ExecutionNeed {
    /// Store the changes, and call [`Execution::written`].
    Write,
    /// Call [`Execution::take_change`] for this step once the entity is awake, and otherwise [`Execution::postpone`].
    Change(String),
    /// Run the next update of an attempt's progress, once the entity is awake.
    Progress,
    /// Nothing, until the workflow is in the queue of ready ones, gets a request, or has a round committed.
    Nothing,
}

/// Whether a step that waits until no other runs has its turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OtherSteps {
    MayRun,
    Ended,
}

impl Execution {
    /// Runs the function until the host has to act.
    pub(crate) fn advance(&mut self, env: &ExecutionEnv<'_>) -> ExecutionNeed {
        self.history.run.now_ms = env.now_ms;
        while self.changes.is_empty() && self.is_runnable {
            let Some(task) = &mut self.task else {
                // An earlier function may have begun any call that the history leads to.
                self.spawn(self.history.length + 1, env).unwrap_or_else(|reason| self.pause(reason));
                continue;
            };
            let need = match task.run(&self.history) {
                TaskPoll::Quiet => self.act(env),
                TaskPoll::Busy => Some(ExecutionNeed::Nothing),
                TaskPoll::Fault(reason) => {
                    self.pause(reason);
                    None
                }
            };
            match need {
                None => {}
                Some(ExecutionNeed::Nothing) => {
                    self.task.iter().for_each(|task| task.rest());
                    break;
                }
                Some(need) => return need,
            }
        }
        self.flush();
        if self.changes.is_empty() { ExecutionNeed::Nothing } else { ExecutionNeed::Write }
    }

    /// The closure of a step. After a failed attempt only a replay makes another, and this gives `None`.
    pub(crate) fn take_change(&mut self, step: &str) -> Option<ChangeFn> {
        let change = self.task.as_ref().and_then(|task| {
            let mut steps = task.scope.steps.borrow_mut();
            let StepAction::Change(change) = &mut steps.by_name.get_mut(step)?.action else { return None };
            change.take()
        });
        self.task.take_if(|_| change.is_none());
        change
    }

    /// The entity is not ready for this step yet. The host advances the execution when it is.
    pub(crate) fn postpone(&self, step: String) {
        self.task.iter().for_each(|task| task.reconsider(step.clone()));
    }

    /// An attempt has failed: waits for the next one, pauses or fails the step, as its policy says.
    pub(crate) fn fail(&mut self, step: String, error: CallError, outcome: Outcome, env: &ExecutionEnv<'_>) {
        let policy = self.withdraw(&step).unwrap_or(env.workflows.options.retry);
        let before = self.history.steps.get(&step).map_or(0, |record| record.failures);
        let (CallError { reason, is_permanent, .. }, is_last) =
            (error, before >= policy.attempts.saturating_sub(1));
        let attempt = before.saturating_add(1);
        let failed = FailedAttempt {
            name: &self.name,
            workflow: &self.history.workflow,
            step: &step,
            number: attempt,
            reason: &reason,
            notice: policy.notice,
        };
        env.resources.failures.add(&failed, env.now_ms);
        self.step_span(&step).iter().for_each(|span| span.record_failed_attempt(attempt, &reason));
        if is_permanent || (is_last && !policy.pauses) {
            self.step_span(&step).iter().for_each(TraceSpan::record_failure);
            let error = StepError::failed(&step, reason, outcome);
            return self.store(step, Err(error), env);
        }
        self.record(HistoryEntry::Step(step.clone(), StepChange::Failed(reason.clone())));
        if is_last {
            return self.pause(format!("step {step:?} failed at attempt {attempt}: {reason}"));
        }
        let wait = policy.backoff.wait(before, &mut Prng::fork(self.history.nonce, self.history.length));
        self.set_timer(step, StepTimer::After(millis(wait)), env);
        self.compact(env);
    }

    /// The failures and drops of a step replace each other, so a state is smaller than their entries.
    fn compact(&mut self, env: &ExecutionEnv<'_>) {
        let steps = self.history.steps.len();
        if self.unsaved > 64 + 4 * steps && self.history.bytes + 1_100 * steps <= 2 * env.value_bytes_max {
            self.save();
        } else if self.unsaved > ENTRIES_MAX + 8 * steps {
            self.pause("its history is too large to drop its many failures and races".to_owned());
        }
    }

    /// Does one new thing for a function that has nothing to replay.
    fn act(&mut self, env: &ExecutionEnv<'_>) -> Option<ExecutionNeed> {
        let task = self.task.as_mut()?;
        let left = task.replay.leave(&self.history, &task.scope.steps.borrow());
        let has_failed = matches!(task.returned, Some(Err(_)));
        let hidden = has_failed.then(|| task.replay.hidden_effect(&self.history)).flatten();
        if let Some(risk) = left
            .err()
            .or(hidden.map(|step| format!("it fails without reaching step {step:?}, whose effect stays")))
        {
            self.pause_for_risk(&risk);
        } else if !task.replay.unrecorded.is_empty() {
            // A result and the drops that it causes go into one round, unless they are many.
            while self.changes.len() < 8
                && let Some((step, note)) = self.task.as_mut()?.replay.next_note()
            {
                self.add_note(step, note, env);
            }
        } else if let Some(step) = task.returned.as_ref().and_then(|_| self.history.running_child()) {
            // A changed program has not reached the step, and so has not dropped it.
            self.cancel_child(step);
        } else if let Some(result) = task.returned.take() {
            self.finish(result, env);
        } else if let Some(step) = task.next_step(self.committed) {
            return self.consider(step, OtherSteps::MayRun, env);
        } else if task.scope.steps.borrow_mut().progress.has_next() {
            return Some(ExecutionNeed::Progress);
        } else if !task.held.is_empty() {
            return (!task.release_held()).then_some(ExecutionNeed::Nothing);
        } else if task.offer_early(&self.history) {
            return None;
        } else if let Some(step) = task.last_step(&self.history) {
            return self.consider(step, OtherSteps::Ended, env);
        } else if let Some(step) = task.awaited_loser() {
            self.pause(format!("{PROGRAM_CHANGED} it waits for step {step:?}, which lost a race: deploy one that keeps the race for old runs"));
        } else {
            task.scope.steps.borrow_mut().inherited.clear();
            return Some(ExecutionNeed::Nothing);
        }
        None
    }

    /// The next run has new keys, so it would repeat the steps that a changed program has not replayed.
    fn begin_continuation(&mut self, name: String, input: Bytes, env: &ExecutionEnv<'_>) -> Option<()> {
        let task = self.task.as_ref()?;
        let unreached = task.replay.unreached_effect(&self.history).cloned();
        if let Some(step) = unreached {
            self.pause_for_risk(&format!(
                "it continues as new before step {step:?}, which the next run may repeat"
            ));
        } else if let Some(step) = self.history.running_child() {
            self.cancel_child(step);
            self.postpone(name);
        } else {
            self.continue_as(input, env);
        }
        Some(())
    }

    fn add_note(&mut self, step: String, note: ReplayNote, env: &ExecutionEnv<'_>) {
        match note {
            ReplayNote::Taken(place) => self.note(step, StepChange::Taken(place)),
            ReplayNote::Passed => self.note(step, StepChange::Passed),
            ReplayNote::EnteredAgain => self.note_reentry(step),
            ReplayNote::Followed(successor) if env.may_write_level_5 => {
                self.note(step, StepChange::Followed(successor))
            }
            ReplayNote::Followed(_) => {}
            ReplayNote::Patched(place) => {
                self.note(step.clone(), StepChange::Taken(place));
                self.store(step, Ok(Bytes::new()), env);
            }
            ReplayNote::Dropped(winner) => {
                let winner = winner.and_then(|winner| self.history.trail_of(&winner).taken);
                self.note(step.clone(), StepChange::Dropped(winner));
                self.cancel_child(step.clone());
                self.note_reentry(step);
                self.compact(env);
            }
        }
    }

    /// Notes that the function awaits a dropped step again. From this round on, the step accepts signals.
    fn note_reentry(&mut self, step: String) {
        let Some(task) = &self.task else { return };
        let is_awaited =
            task.scope.steps.borrow().by_name.contains_key(&step) && !task.replay.is_loser(&step);
        if is_awaited && self.history.trail_of(&step).is_dropped {
            let is_inserted = task.replay.is_inserting(&self.history);
            self.note(step, StepChange::Begun { has_effect: false, is_inserted });
        }
    }

    fn consider(
        &mut self,
        name: String,
        others: OtherSteps,
        env: &ExecutionEnv<'_>,
    ) -> Option<ExecutionNeed> {
        let scope = self.task.as_ref()?.scope.clone();
        let (mut decision, is_cancelled, number) = {
            let steps = scope.steps.borrow();
            let step = steps.by_name.get(&name)?;
            (
                decide((&name, step), &self.history, &steps),
                cancel_for(step, &self.history).is_some(),
                step.number,
            )
        };
        if let StepDecision::Begin(start) = &decision
            && let Some(reason) = self.broken_limit(&name, start, env)
        {
            if !is_cancelled {
                self.pause(format!("step {name:?}: {reason}"));
                return None;
            }
            // A call that may have begun can be neither repeated nor passed over.
            decision = StepDecision::Store(Err(StepError::cancelled(&name, Outcome::Unknown)));
        }
        if is_cancelled
            && scope.steps.borrow().taken.len() > env.workflows.options.steps_max.saturating_add(ENTRIES_MAX)
        {
            self.pause(format!(
                "step {name:?}: the function ignores the errors of its cancel, and does not end"
            ));
            return None;
        }
        if matches!(decision, StepDecision::Begin(_))
            && let Some(risk) = self.risk_of_beginning()
        {
            self.pause_for_risk(&risk);
            return None;
        }
        self.note_begin(&name, &decision)?;
        match decision {
            StepDecision::Nothing => {}
            StepDecision::OfferCancel | StepDecision::Begin(StepStart::Continue(_))
                if others == OtherSteps::MayRun =>
            {
                self.task.as_mut()?.last.insert((number, name));
            }
            StepDecision::Offer | StepDecision::OfferCancel => {
                self.task.as_mut()?.offer_in_order(name, &self.history)
            }
            StepDecision::CancelChild => self.cancel_child(name),
            StepDecision::Interrupt => self.interrupt(name, env)?,
            StepDecision::Store(result) => self.store(name, result, env),
            StepDecision::PauseAfterCancel(error) => self.pause_after_cancel(name, error, env),
            StepDecision::Fail(error, outcome) => self.fail(name, error, outcome, env),
            StepDecision::DropSignal(reason) => self.drop_signal(name, reason),
            StepDecision::Queue if env.may_write_level_5 => self.queue_call(name)?,
            StepDecision::Queue => {}
            StepDecision::KeepSignal => self.pause_for_signal(name),
            StepDecision::Begin(StepStart::Change | StepStart::Call) if self.task.as_mut()?.hold(&name) => {}
            // The host may postpone a change, and would then keep the notes that are due.
            StepDecision::Begin(StepStart::Change) if !self.changes.is_empty() => self.postpone(name),
            StepDecision::Begin(StepStart::Change) => return Some(ExecutionNeed::Change(name)),
            StepDecision::Begin(StepStart::Ask(message)) => self.ask(name, message),
            StepDecision::Begin(StepStart::Call) if self.dequeue_call(&name)? => {}
            StepDecision::Begin(StepStart::Call) => self.allow_call(name)?,
            StepDecision::Begin(StepStart::Timer(timer)) => self.set_timer(name, timer, env),
            StepDecision::Begin(StepStart::Child(start)) => self.start_child(name, start),
            StepDecision::Begin(StepStart::Continue(next)) => {
                self.begin_continuation(name, next.input, env)?
            }
        }
        None
    }

    /// A renamed step has a new key, so it would have its effect a second time.
    fn risk_of_beginning(&self) -> Option<String> {
        let task = self.task.as_ref()?;
        let steps = task.scope.steps.borrow();
        let (name, earlier) = task.replay.possible_rename(&self.history, &steps)?;
        let risk = format!("{NEW_STEP} {name:?} would begin before the replay has reached step {earlier:?}");
        Some(format!("{risk} (a loop over a HashMap causes this without a deploy, and needs a BTreeMap)"))
    }

    /// The function gets the error only when no other step runs, but it drops the attempt at once.
    fn interrupt(&mut self, name: String, env: &ExecutionEnv<'_>) -> Option<()> {
        self.store(name.clone(), Err(StepError::cancelled(&name, Outcome::Unknown)), env);
        self.task.as_ref()?.scope.steps.borrow_mut().wake(name);
        Some(())
    }

    /// Notes that the function awaits a step, unless the history says so. A call begins only after that is committed.
    fn note_begin(&mut self, name: &str, decision: &StepDecision) -> Option<()> {
        let (task, trail) = (self.task.as_ref()?, self.history.trail_of(name));
        let has_effect = matches!(
            decision,
            StepDecision::Begin(
                StepStart::Change | StepStart::Ask(_) | StepStart::Call | StepStart::Child(_)
            )
        );
        if has_effect && self.history.trace.is_some() {
            task.scope.begin_span(name);
        }
        // A pause leaves no trace of the step, so a later program is free to take another.
        if self.history.run.is_observed
            && !matches!(decision, StepDecision::PauseAfterCancel(_))
            && (trail.begun == 0 || trail.is_dropped || (has_effect && !trail.has_effect))
        {
            task.scope.steps.borrow_mut().by_name.get_mut(name)?.is_first_attempt |= !trail.has_effect;
            let is_inserted = task.replay.is_inserting(&self.history);
            // The call waits only for the note, so the count must not come in a later round.
            if matches!(decision, StepDecision::Begin(StepStart::Call)) {
                self.count_use();
            }
            self.note(name.to_owned(), StepChange::Begun { has_effect, is_inserted });
        }
        Some(())
    }

    fn broken_limit(&self, step: &str, start: &StepStart, env: &ExecutionEnv<'_>) -> Option<String> {
        let (history, options, most) = (&self.history, &env.workflows.options, env.value_bytes_max);
        let awaited = self.task.as_ref().map_or(0, |task| task.scope.steps.borrow().by_name.len());
        let stored = history.steps.len() + usize::from(!history.steps.contains_key(step));
        let cure = "use continue_as or children, or raise WorkflowOptions";
        match start {
            StepStart::Ask(OutboxMessage { body, .. })
            | StepStart::Child(WorkflowStart { input: body, .. })
            | StepStart::Continue(WorkflowStart { input: body, .. })
                if body.len() > most =>
            {
                Some(format!("its message has {} bytes, and the maximum is {most}", body.len()))
            }
            StepStart::Continue(next) => {
                (next.entity != self.name.entity() || next.workflow != history.workflow).then(|| {
                    format!(
                        "it has to be {} of {} again: run another one as a child",
                        history.workflow,
                        self.name.entity()
                    )
                })
            }
            StepStart::Timer(_) if history.counted_signal(step).is_some() => {
                Some("an earlier run took a signal of this name: add the number of the round".to_owned())
            }
            // A cancel waits for the result of a call that may have begun.
            StepStart::Call if history.cancelled.is_some() && history.trail_of(step).has_effect => None,
            _ if stored.max(awaited) > options.steps_max => {
                Some(format!("the maximum is {} steps: {cure}::steps_max", options.steps_max))
            }
            _ if history.bytes > options.bytes_max => {
                Some(format!("the results exceed {} bytes: {cure}::bytes_max", options.bytes_max))
            }
            StepStart::Change
            | StepStart::Ask(_)
            | StepStart::Call
            | StepStart::Timer(_)
            | StepStart::Child(_) => None,
        }
    }

    fn ask(&mut self, step: String, OutboxMessage { to, message, body }: OutboxMessage) {
        let (entity, id, nonce) =
            (self.name.entity().to_owned(), self.name.id().to_owned(), self.history.nonce);
        let body = encode_body(&StepAsk { message, body, entity, id, nonce, step: step.clone() });
        let message = if message == TRANSACT_STEP { message } else { number_of(StepAsk::ID) };
        self.change(SideRecord::Open, EntityAction::Send(OutboxMessage { to, message, body }));
        let trace = self.step_span(&step).and_then(|span| trace_of_sends(1, span.context()));
        self.changes.extend(trace);
        self.record(HistoryEntry::Step(step, StepChange::Asked));
    }

    fn queue_call(&mut self, name: String) -> Option<()> {
        self.task.as_ref()?.scope.steps.borrow_mut().by_name.get_mut(&name)?.is_queued = true;
        self.record(HistoryEntry::Step(name, StepChange::Queued));
        Some(())
    }

    /// Says whether it has stored that a queued call has its permit.
    fn dequeue_call(&mut self, name: &str) -> Option<bool> {
        if *self.history.state_of(name) != StepState::Queued {
            return Some(false);
        }
        let mut steps = self.task.as_ref()?.scope.steps.borrow_mut();
        let step = steps.by_name.get_mut(name)?;
        let is_granted = step.permit.is_granted();
        step.is_first_attempt = true;
        step.is_queued = !is_granted;
        drop(steps);
        if is_granted {
            self.record(HistoryEntry::Step(name.to_owned(), StepChange::Dequeued));
        }
        Some(is_granted)
    }

    /// Lets a call begin once everything before it is committed. Another owner then reaches the same call.
    fn allow_call(&mut self, name: String) -> Option<()> {
        self.count_use();
        let task = self.task.as_mut()?;
        let mut steps = task.scope.steps.borrow_mut();
        let step = steps.by_name.get_mut(&name)?;
        let position =
            if let StepPhase::Uncommitted(position) = step.phase { position } else { self.history.length };
        if self.committed >= Some(position) {
            step.phase = StepPhase::Allowed;
            steps.wake(name);
        } else {
            step.phase = StepPhase::Uncommitted(position);
            task.uncommitted.insert((position, name));
        }
        Some(())
    }

    fn set_timer(&mut self, step: String, timer: StepTimer, env: &ExecutionEnv<'_>) {
        let (after_ms, date_ms) = match timer {
            StepTimer::After(after_ms) => (after_ms, None),
            StepTimer::At(date_ms) => (date_ms.saturating_sub(env.now_ms), Some(date_ms)),
        };
        self.remind(&step, after_ms, date_ms);
        self.record(HistoryEntry::Step(step, StepChange::Waiting(env.now_ms.saturating_add(after_ms))));
    }

    fn finish(&mut self, result: StepResult, env: &ExecutionEnv<'_>) {
        let (bytes, most) = (result.as_ref().map_or_else(StepError::size, Bytes::len), env.value_bytes_max);
        match result {
            _ if bytes > most => {
                self.pause(format!("its result has {bytes} bytes, and the maximum is {most}"))
            }
            Ok(value) => self.end(WorkflowEnd::Done(value), env),
            Err(error) => self.end(WorkflowEnd::Failed(error), env),
        }
    }
}
