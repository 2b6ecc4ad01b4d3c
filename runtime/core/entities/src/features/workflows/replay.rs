//! Compares a function's observations with its history, and finds the changes of a program that are unsafe for this workflow.
//!
//! A replay runs the function from its start. It is *behind* until it has repeated all of its history.
//!
//! 1. [`Replay::of`] lists what the function has to repeat: the steps to reach, in their order, and the losers of races to drop.
//! 2. The function runs until it waits. [`Replay::observe`] strikes off the results that it took and the losers that it dropped.
//!    Anything that the history lacks becomes a note.
//! 3. [`Replay::enter`] strikes off the steps that were under way, and that the function now awaits again.
//! 4. The task offers the oldest recorded result, and goes back to step 2.
//! 5. When no such result is left, [`Replay::leave`] checks that going on skips nothing. Otherwise the workflow pauses.
//! 6. The execution stores the notes ([`Replay::next_note`]). Only then does it begin a step or end the workflow.
//!
//! A changed program can still be behind at step 5:
//!
//! - A new step with an effect may be an unreached one under another name ([`Replay::possible_rename`]). Then the workflow pauses.
//! - Any other step that it begins then is *inserted*. Later results wait for it ([`Replay::is_early`]), because an older one may lie behind it.
//! - An inserted step looks like the first step of another branch. So a new error or a newly decided race in step 2 is a *doubt*.
//!   After a doubt, step 5 fails if a step is still unreached.
//! - If it waits where the earlier program did, it has removed the unreached steps. They are *passed*, until it enters one of them.
//!   So are the steps behind a stream whose item now ends earlier.
//! - It may wait there and hold a stream that it does not poll, as in the body of a loop. The stream's inserted steps are *suspended*.
//!   The steps that were under way behind them would not be polled either, so step 5 does not miss them meanwhile.
//!   Outside a stream, an unpolled step has lost a race that its branch may have won before, so it is never suspended.
//!
//! A borrowed loser is not dropped, so its race leaves no mark. The history has the *successor* of the winning result instead.
//! A branch that goes on otherwise after such a result may have won already, so it must not lose now.
//! A branch that ends earlier after such a result may win now, so it must not have lost.

use std::collections::{BTreeMap, VecDeque};

use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::pending::{
    MARKER_PREFIX, Observation, PendingStep, PendingSteps, PollState, StepAction,
};
use crate::model::workflow_steps::step_record::{ReplayRank, StepRecord, StepState, Successor};

#[derive(Default)]
pub(super) struct Replay {
    /// The results that the function has yet to take, and the steps with an effect that it has yet to enter.
    unreached: BTreeMap<ReplayRank, String>,
    /// Those of them that the program has removed, or moved behind the place where it waits.
    passed: BTreeMap<ReplayRank, String>,
    /// The losers of races, with how often the function has yet to drop them. Until then they neither begin nor get a result.
    losers: BTreeMap<String, u32>,
    /// The inserted steps of streams that the function does not poll, since it waited where an earlier one did.
    suspended: Vec<String>,
    /// Whether steps were passed because a stream gave its items in another order. Entering them then proves no move.
    has_reordered_stream: bool,
    /// The steps whose results the function has taken, in that order.
    results: Vec<String>,
    /// The recorded successors without a result that the function has not entered, each with the number of the result before it.
    missed_successors: BTreeMap<String, usize>,
    /// The highest place among the results that were replayed.
    place: u64,
    /// The lowest place among the recorded results that wait for inserted steps.
    pub(super) held_place: Option<u64>,
    doubt: Option<Doubt>,
    has_checked_errors: bool,
    /// Whether the result on offer comes before others that the history has first.
    pub(super) is_offer_early: bool,
    /// For the history, once no doubt is left.
    pub(super) unrecorded: VecDeque<(String, ReplayNote)>,
}

/// What the history has to learn about a step.
pub(super) enum ReplayNote {
    /// With its place, if it belongs before results that are recorded.
    Taken(Option<u64>),
    /// With the step whose result caused that.
    Dropped(Option<String>),
    Patched(Option<u64>),
    Passed,
    EnteredAgain,
    Followed(Successor),
}

struct Doubt {
    step: String,
    /// Whether the step's result is new, and so may have decided a recorded race again.
    is_new: bool,
    /// Whether it has.
    is_certain: bool,
}

/// What a function did between two waits, compared with its history.
#[derive(Default)]
struct RaceEvidence {
    /// The last step whose result it took.
    winner: Option<String>,
    /// It took a new error or an early result, or dropped a loser before reaching its recorded winner.
    is_doubtful: bool,
    /// It dropped a step that the history has as a loser.
    has_old_loser: bool,
    /// It dropped another step.
    has_new_loser: bool,
    /// The cause of each step that it dropped.
    loser_causes: Vec<usize>,
    /// An earlier function took that step's result, or the winner had no rival then, or the loser's branch may have won.
    is_overturned: bool,
}

impl RaceEvidence {
    fn into_doubt(self, history: &WorkflowHistory) -> Option<Doubt> {
        let step = self.winner.filter(|_| self.is_doubtful || self.has_new_loser)?;
        let trail = history.trail_of(&step);
        let is_new = trail.taken.is_none();
        let wins_old_race =
            is_new && self.has_old_loser && self.has_new_loser && trail.arrived > history.skippable;
        Some(Doubt { step, is_new, is_certain: wins_old_race || self.is_overturned })
    }
}

impl Replay {
    pub(super) fn of(history: &WorkflowHistory) -> Self {
        let mut replay = Self::default();
        for (name, step) in &history.steps {
            if let Some(rank) = rank_of(history, step).filter(|rank| rank.position > history.skippable) {
                let steps = if step.trail.is_passed { &mut replay.passed } else { &mut replay.unreached };
                steps.insert(rank, name.clone());
            }
            replay.losers.extend((step.trail.losses > 0).then(|| (name.clone(), step.trail.losses)));
        }
        replay
    }

    pub(super) fn is_loser(&self, step: &str) -> bool {
        self.losers.contains_key(step)
    }

    pub(super) fn is_behind(&self, history: &WorkflowHistory) -> bool {
        history.run.is_observed && (!self.unreached.is_empty() || self.open_races(history).next().is_some())
    }

    /// Whether a step that begins now may come before an unreached one.
    pub(super) fn is_inserting(&self, history: &WorkflowHistory) -> bool {
        self.is_behind(history) && self.suspended.is_empty()
    }

    /// Whether a result should wait for inserted steps, behind which the function may find an older one.
    pub(super) fn is_early(&self, step: &str, history: &WorkflowHistory, steps: &PendingSteps) -> bool {
        if !self.is_behind(history) {
            return false;
        }
        let trail = history.trail_of(step);
        let Some(rank) = trail.taken else { return !trail.is_inserted };
        let is_new = |name: &String| {
            let trail = history.trail_of(name);
            let is_later = trail.begun == 0 || trail.begun > rank.position;
            is_later && !trail.is_established() && trail.taken.is_none() && !self.is_loser(name)
        };
        let is_result = |(_, name): (_, &String)| history.trail_of(name).taken.is_some();
        // A result that was first taken in a replay is due once its place is reached, as it was then.
        let is_due = rank.place < rank.position && rank.place <= self.place;
        !is_due && self.unreached.range(..rank).any(is_result) && steps.by_name.keys().any(is_new)
    }

    /// The function has entered a step. Without observations, a stored value may be that of a loser, which it never takes.
    pub(super) fn enter(&mut self, history: &WorkflowHistory, name: &str) {
        self.missed_successors.remove(name);
        if self.is_loser(name) {
            return;
        }
        let step = history.record_of(name);
        if step.trail.is_dropped {
            self.unrecorded.push_back((name.to_owned(), ReplayNote::EnteredAgain));
        }
        // The passed steps were moved and not removed, so their order and their races count again.
        let is_passed = rank_of(history, step).is_some_and(|rank| self.passed.contains_key(&rank));
        if is_passed && !self.has_reordered_stream {
            self.unreached.append(&mut self.passed);
        }
        if step.trail.taken.is_none() && (history.run.is_observed || !step.has_failed()) {
            self.reach(history, step);
        }
    }

    pub(super) fn reach(&mut self, history: &WorkflowHistory, step: &StepRecord) {
        if let Some(rank) = rank_of(history, step) {
            self.unreached.remove(&rank);
            self.passed.remove(&rank);
        }
    }

    /// Takes what the function did between two waits.
    pub(super) fn observe(
        &mut self,
        observed: Vec<Observation>,
        history: &WorkflowHistory,
        steps: &PendingSteps,
    ) {
        let mut seen =
            RaceEvidence { is_doubtful: std::mem::take(&mut self.is_offer_early), ..RaceEvidence::default() };
        for observation in observed {
            if let Observation::Dropped { cause, .. } = observation {
                seen.loser_causes.push(cause);
            }
            match observation {
                Observation::Taken(_) if !history.run.is_observed => {}
                Observation::Taken(name) => {
                    let step = history.record_of(&name);
                    if step.trail.taken.is_none() && step.has_failed() {
                        seen.is_doubtful = true;
                        // A compensation would not know of the steps behind them.
                        self.suspended.clear();
                    }
                    self.take(name.clone(), ReplayNote::Taken, history);
                    self.results.push(name.clone());
                    self.check_successor(step, history, steps);
                    seen.winner = Some(name);
                }
                Observation::Patched(name) => self.take(name, ReplayNote::Patched, history),
                Observation::Dropped { name, cause, is_sibling } => match self.losers.remove(&name) {
                    None => {
                        seen.has_new_loser = true;
                        seen.is_overturned |= history
                            .trail_of(&name)
                            .taken
                            .is_some_and(|rank| rank.position > history.skippable);
                        seen.is_overturned |=
                            !is_sibling && seen.winner.as_ref().is_some_and(|it| had_no_rival(history, it));
                        seen.is_overturned |= self.may_have_won(cause, history, steps);
                        self.unrecorded.push_back((name, ReplayNote::Dropped(seen.winner.clone())));
                    }
                    Some(left) => {
                        debug_assert!(left > 0, "a step is a loser only until its last drop");
                        seen.has_old_loser = true;
                        seen.is_doubtful |=
                            left == 1 && self.unreached.contains_key(&history.trail_of(&name).lost_to);
                        self.losers.extend((left > 1).then_some((name, left - 1)));
                    }
                },
            }
        }
        if let Some(winner) = seen.winner.as_ref().filter(|it| history.trail_of(it).taken.is_none())
            && let Some(successor) = successor_of_last_result(steps)
        {
            self.unrecorded.push_back((winner.clone(), ReplayNote::Followed(successor)));
        }
        let is_new = seen.winner.as_ref().is_some_and(|it| history.trail_of(it).taken.is_none());
        seen.is_doubtful |= is_new && self.holds_winner_of_removed_loser(history, steps);
        if self.has_rival_ended(&seen, history, steps) {
            seen.is_doubtful = true;
            seen.is_overturned = true;
        }
        // The first doubt stays, unless a later one is certain.
        if let Some(doubt) = seen.into_doubt(history).filter(|it| it.is_certain || self.doubt.is_none()) {
            self.doubt = Some(doubt);
        }
    }

    /// The function has nothing more to replay for now. Fails with what it would skip by going on.
    pub(super) fn leave(&mut self, history: &WorkflowHistory, steps: &PendingSteps) -> Result<(), String> {
        if !std::mem::replace(&mut self.has_checked_errors, true) {
            let is_taken = |step: &StepRecord| step.has_failed() && history.rank_taken(step).is_some();
            if let Some(step) = self.unreached.values().find(|name| is_taken(history.record_of(name))) {
                return Err(format!("it would go on without the error of step {step:?}"));
            }
        }
        let is_marker = |name: &&String| name.starts_with(MARKER_PREFIX);
        let unreached = self.unreached.values().find(|name| !is_marker(name));
        if let (Some(marker), Some(step)) = (self.unreached.values().next().filter(is_marker), unreached) {
            return Err(format!("it reaches neither {marker:?} nor step {step:?}"));
        }
        if let Some(Doubt { step, is_new, is_certain }) = self.doubt.take() {
            let missed = unreached.or_else(|| self.open_races(history).next().filter(|_| is_new));
            if let Some(missed) = missed.filter(|_| !self.holds_suspended(history, steps)) {
                return Err(format!(
                    "step {step:?} fails or wins a race before the replay has reached step {missed:?}"
                ));
            }
            if is_certain {
                return Err(format!("step {step:?} would win a race that was decided before"));
            }
        }
        // A pinned step is not dropped when its rival wins, but it is no longer polled.
        if let Some((rank, winner)) = self.unreached.first_key_value()
            && steps.by_name.get(winner).is_some_and(|step| step.polling == PollState::Stalled)
            && self.may_have_other_winner(*rank, history, steps)
        {
            return Err(format!("it goes on without step {winner:?}, which won a race"));
        }
        if self.is_behind(history)
            && (self.has_caught_up(history, steps, &[]) || self.has_shortened_item(history, steps))
        {
            let names: Vec<_> = self.unreached.values().chain(self.open_races(history)).cloned().collect();
            let names = names.into_iter().filter(|name| !history.trail_of(name).is_passed);
            self.unrecorded.extend(names.map(|name| (name, ReplayNote::Passed)));
            self.passed.append(&mut self.unreached);
            self.has_reordered_stream |= has_unpolled_result(history, steps);
        }
        self.update_suspended(history, steps);
        Ok(())
    }

    /// The oldest note that the history lacks. Call it after [`Replay::leave`] has succeeded.
    pub(super) fn next_note(&mut self) -> Option<(String, ReplayNote)> {
        debug_assert!(self.has_checked_errors && self.doubt.is_none(), "nothing doubtful enters the history");
        self.unrecorded.pop_front()
    }

    /// A step that may have had an effect of which the function does not know.
    pub(super) fn hidden_effect(&self, history: &WorkflowHistory) -> Option<&String> {
        self.unreached.values().chain(self.passed.values()).find(|name| has_effect(history, name))
    }

    /// The same without the steps that the program has removed.
    pub(super) fn unreached_effect(&self, history: &WorkflowHistory) -> Option<&String> {
        self.unreached.values().find(|name| has_effect(history, name))
    }

    /// A new step, and an unreached one whose effect it may repeat. The order in which a race polls its steps does not matter.
    pub(super) fn possible_rename<'a>(
        &'a self,
        history: &WorkflowHistory,
        steps: &'a PendingSteps,
    ) -> Option<(&'a String, &'a String)> {
        if self.unreached.is_empty() && self.losers.is_empty() {
            return None;
        }
        steps.by_name.keys().find_map(|name| Some((name, self.repeatable_effect(name, history, steps)?)))
    }

    /// An unreached step whose effect this step would repeat, if it is that step under a new name.
    fn repeatable_effect(
        &self,
        name: &str,
        history: &WorkflowHistory,
        steps: &PendingSteps,
    ) -> Option<&String> {
        let (step, trail) = (steps.by_name.get(name)?, history.trail_of(name));
        if !history.run.is_observed || trail.has_effect || !step.action.has_effect() || self.is_loser(name) {
            return None;
        }
        let unreached = self.unreached.values().filter(|it| !history.trail_of(it).is_passed);
        // A renamed loser begins only when a loop enters it again, which may be long after the old one was passed.
        let losers = self.losers.keys().filter(|it| {
            let loser = history.trail_of(it);
            loser.lost_to.position > history.skippable && (!loser.is_passed || trail.losses > 0)
        });
        let mut missed = unreached.chain(losers).filter(|it| !steps.by_name.contains_key(*it));
        missed.find(|it| may_repeat(&step.action, history.record_of(it)))
    }

    /// Whether an item of a stream has ended earlier, because the step in which it waited is gone.
    ///
    /// The unreached steps then lie behind the other items, which the function does not poll meanwhile.
    fn has_shortened_item(&self, history: &WorkflowHistory, steps: &PendingSteps) -> bool {
        let follows_removed_step = |step: &PendingStep| {
            self.missed_successors.iter().any(|(removed, result)| {
                steps.results_before(step.cause).any(|number| number == *result)
                    && !may_repeat(&step.action, history.record_of(removed))
            })
        };
        let is_new = |name: &str| !history.trail_of(name).is_established() && !self.is_loser(name);
        let mut new = steps.by_name.iter().filter(|(name, _)| is_new(name)).peekable();
        has_unpolled_result(history, steps)
            && new.peek().is_some()
            && new.all(|(_, it)| follows_removed_step(it))
    }

    /// The function has just taken this step's result. Notes if it does not go on as an earlier function did.
    fn check_successor(&mut self, step: &StepRecord, history: &WorkflowHistory, steps: &PendingSteps) {
        let Some(Successor::Step(name)) = &step.trail.successor else { return };
        let trail = history.trail_of(name);
        let is_unfinished = trail.taken.is_none() && (trail.begun > 0 || trail.is_dropped);
        if is_unfinished && !steps.by_name.contains_key(name) {
            self.missed_successors.insert(name.clone(), self.results.len());
        }
    }

    /// Whether a recorded winner had beaten a branch that now ends before it. It may still drop other steps, such as a timeout.
    fn has_rival_ended(&self, seen: &RaceEvidence, history: &WorkflowHistory, steps: &PendingSteps) -> bool {
        let rank = seen.winner.as_ref().and_then(|winner| history.trail_of(winner).taken);
        let Some(rank) = rank.filter(|it| it.position > history.skippable) else { return false };
        let goes_on = |result: usize| {
            let mut before_losers = seen.loser_causes.iter().flat_map(|cause| steps.results_before(*cause));
            steps.descends_from(result) || before_losers.any(|number| number == result)
        };
        let mut missed = self.missed_successors.iter();
        missed.any(|(name, result)| history.trail_of(name).lost_to == rank && !goes_on(*result))
    }

    /// Whether a recorded winner waits for its result, and no entered step leads to its loser. A new result may then end that branch.
    fn holds_winner_of_removed_loser(&self, history: &WorkflowHistory, steps: &PendingSteps) -> bool {
        self.open_races(history).filter(|loser| !steps.by_name.contains_key(*loser)).any(|loser| {
            let rank = history.trail_of(loser).lost_to;
            let is_earlier = |name: &String| history.trail_of(name).taken.is_some_and(|it| it < rank);
            self.unreached.get(&rank).is_some_and(|winner| steps.by_name.contains_key(winner))
                && !steps.by_name.keys().any(is_earlier)
        })
    }

    /// Whether the branch of a new loser with this cause has left its recorded path while the winner's branch was under way.
    fn may_have_won(&self, cause: usize, history: &WorkflowHistory, steps: &PendingSteps) -> bool {
        let own = steps.results_before(cause).take_while(|number| !steps.descends_from(*number));
        own.map(|number| &self.result(number, history).trail)
            .filter(|trail| trail.taken.is_some_and(|rank| rank.position > history.skippable))
            .any(|trail| match &trail.successor {
                None => false,
                Some(Successor::Nothing) => true,
                Some(Successor::Step(name)) => self.missed_successors.contains_key(name),
            })
    }

    /// The step that gave the function its result with this number, from 1 on.
    fn result<'a>(&self, number: usize, history: &'a WorkflowHistory) -> &'a StepRecord {
        self.results.get(number - 1).map_or(StepRecord::EMPTY, |name| history.record_of(name))
    }

    fn take(&mut self, name: String, note: fn(Option<u64>) -> ReplayNote, history: &WorkflowHistory) {
        let step = history.record_of(&name);
        if let Some(rank) = history.rank_taken(step) {
            self.place = self.place.max(rank.place);
            self.reach(history, step);
        } else {
            // After a reordering, a result that waits may be older than one that was replayed.
            let held = self.held_place.filter(|held| *held < self.place);
            let place = held.map_or(self.place, |held| held.saturating_sub(1));
            self.unrecorded.push_back((name, note(self.is_behind(history).then_some(place))));
        }
    }

    /// Whether steps were suspended when the function got its last result, and it has dropped none of them.
    fn holds_suspended(&self, history: &WorkflowHistory, steps: &PendingSteps) -> bool {
        let is_held = |name: &String| steps.by_name.contains_key(name);
        !self.suspended.is_empty()
            && self.suspended.iter().all(is_held)
            && self.lacks_only_unfinished(history)
    }

    /// Steps stay suspended until the function polls or drops one of them, or takes a new error.
    fn update_suspended(&mut self, history: &WorkflowHistory, steps: &PendingSteps) {
        let is_stalled = |name: &String| {
            steps
                .by_name
                .get(name)
                .is_some_and(|step| step.is_in_stream && step.polling == PollState::Stalled)
        };
        if !self.lacks_only_unfinished(history) {
            self.suspended.clear();
        } else if self.suspended.is_empty() || !self.suspended.iter().all(is_stalled) {
            let is_suspended = |name: &&String| is_stalled(name) && history.trail_of(name).is_inserted;
            self.suspended = steps.by_name.keys().filter(is_suspended).cloned().collect();
            if !self.has_caught_up(history, steps, &self.suspended) {
                self.suspended.clear();
            }
        }
    }

    /// Whether the replay is behind, but has repeated each recorded result and race.
    fn lacks_only_unfinished(&self, history: &WorkflowHistory) -> bool {
        self.is_behind(history)
            && self.unreached.values().all(|name| history.trail_of(name).taken.is_none())
            && self.open_races(history).next().is_none()
    }

    /// Whether the result of this rank has won a race, which a new result or a removed loser may have decided again.
    fn may_have_other_winner(
        &self,
        rank: ReplayRank,
        history: &WorkflowHistory,
        steps: &PendingSteps,
    ) -> bool {
        let has_new_result = || {
            !self.unrecorded.is_empty()
                || history.steps.values().any(|step| step.trail.is_inserted && step.trail.taken.is_some())
        };
        let mut losers =
            self.losers.keys().filter(|loser| history.trail_of(loser).lost_to == rank).peekable();
        losers.peek().is_some()
            && (losers.any(|loser| !steps.by_name.contains_key(loser)) || has_new_result())
    }

    fn open_races<'a>(&'a self, history: &'a WorkflowHistory) -> impl Iterator<Item = &'a String> {
        self.losers.keys().filter(|name| {
            let trail = history.trail_of(name);
            !trail.is_passed && trail.lost_to.position > history.skippable
        })
    }

    /// Whether the function waits where an earlier one did. A loser that was pinned, and so never dropped, is no such place.
    ///
    /// The names in `ignored` are sorted.
    fn has_caught_up(&self, history: &WorkflowHistory, steps: &PendingSteps, ignored: &[String]) -> bool {
        // The races in a stream are replayed when the function polls it again.
        let is_stream_unpolled = has_unpolled_result(history, steps);
        let is_ignored = |name: &String| {
            ignored.binary_search(name).is_ok()
                || (is_stream_unpolled && self.is_loser(name) && steps.by_name[name].is_in_stream)
        };
        let entered = || steps.by_name.keys().filter(|name| !is_ignored(name));
        if entered().next().is_none()
            || entered().any(|name| self.is_loser(name) || !history.trail_of(name).is_established())
        {
            return false;
        }
        let last_begun = entered().map(|name| history.trail_of(name).begun).max();
        let is_left = |(name, step): (&String, &StepRecord)| {
            step.trail.is_awaited() && !step.trail.is_passed && !steps.by_name.contains_key(name)
        };
        self.unreached.keys().all(|rank| Some(rank.position) < last_begun)
            || !history.steps.iter().any(is_left)
    }
}

/// `None` if no older step is still under way, so that no borrowed loser can exist.
fn successor_of_last_result(steps: &PendingSteps) -> Option<Successor> {
    let number = steps.causes.len();
    steps.by_name.values().find(|step| step.cause < number)?;
    let follows = |name: &&String| steps.by_name.get(*name).is_some_and(|step| step.cause == number);
    Some(steps.changed.iter().find(follows).cloned().map_or(Successor::Nothing, Successor::Step))
}

/// Whether a stream that the function does not poll has a recorded result. Only a changed program leaves one there.
fn has_unpolled_result(history: &WorkflowHistory, steps: &PendingSteps) -> bool {
    let mut unpolled =
        steps.by_name.iter().filter(|(_, it)| it.is_in_stream && it.polling == PollState::Stalled);
    unpolled.any(|(name, _)| history.trail_of(name).taken.is_some())
}

/// Whether a new step may repeat the effect of an earlier one. The history shows the action only of an unfinished step.
fn may_repeat(action: &StepAction, earlier: &StepRecord) -> bool {
    let is_alike = match earlier.state {
        StepState::Done(..) => true,
        StepState::Open | StepState::Queued | StepState::Waiting(_) | StepState::Due(_) => {
            matches!(action, StepAction::Call)
        }
        StepState::Asked => matches!(action, StepAction::Ask(_) | StepAction::DelayedAsk),
        StepState::Child { .. } => matches!(action, StepAction::Child(_)),
        StepState::Refused(_) => false,
    };
    is_alike && earlier.may_have_had_effect()
}

/// Whether an earlier function took the step's result, dropped nothing for it, and went on. Any rival had finished by then.
fn had_no_rival(history: &WorkflowHistory, step: &str) -> bool {
    let trails = || history.steps.values().map(|step| &step.trail);
    history.trail_of(step).taken.is_some_and(|rank| {
        // A step that lost several races keeps only its last winner.
        let may_have_won = trails().any(|it| it.lost_to == rank || (it.losses > 1 && it.lost_to > rank));
        rank.position > history.skippable && !may_have_won && trails().any(|it| it.begun > rank.position)
    })
}

fn has_effect(history: &WorkflowHistory, step: &str) -> bool {
    !history.run.is_observed || history.record_of(step).may_have_had_effect()
}

/// Where the replay has to reach a step, if it has to.
fn rank_of(history: &WorkflowHistory, step: &StepRecord) -> Option<ReplayRank> {
    if !history.run.is_observed && matches!(&step.state, StepState::Done(_, Ok(value)) if value.is_empty()) {
        return None;
    }
    // An inserted step whose error caused a pause is no part of the history that a repaired program has to reach.
    let is_under_way =
        step.trail.is_awaited() && step.trail.has_effect && !(step.trail.is_inserted && step.has_failed());
    history.rank_taken(step).or(is_under_way.then_some(ReplayRank::at(step.trail.begun)))
}
