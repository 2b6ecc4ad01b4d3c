//! Checks the record of one case against the guarantees of workflows.
//!
//! Results count as committed if the workflow ended with them, an operator saw them, or a durable effect came after them.

use synod::prelude::Outcome;
use synod::services::entities::StepReport;

use super::cancel_rules::{broken_cancel_rule, earliest_end_ms, may_record_call};
use super::generator::{DEPLOY_MS, Scenario};
use super::interpreter::{Interpreter, Path, Visit};
use super::program::{Action, Attempts, Case, Edit, Form, Mode, id_in, original_name, statements};
use super::record::{
    End, Inspection, Record, Run, Seen, SentSignal, is_exhaustion, is_limit, new_and_unreached_step,
    step_after_cancel,
};

#[derive(Clone, Debug)]
pub(super) struct Violation {
    pub(super) rule: &'static str,
    pub(super) details: String,
}

type Verdict = Result<(), Violation>;

/// Gives what the workflow did, unless an edit has paused it for good.
pub(super) fn check(scenario: Scenario, case: &Case, record: &Record) -> Result<Option<Path>, Violation> {
    let is_patch = statements(&case.version(1)).iter().any(|it| matches!(it.form, Form::Patched));
    let has_both = (0..2).all(|version| record.runs.iter().any(|run| run.version == version));
    let checker =
        Checker { scenario, case, record, is_edited: has_both && !case.edits.is_empty() && !is_patch };
    let old = checker.committed_before_deploy();
    checker.pauses(&old)?;
    checker.repeats()?;
    require(record.end != End::Hangs, "no workflow hangs", &"")?;
    let (End::Done(last) | End::Failed(last)) = record.end else { return Ok(None) };
    let last = &record.runs[last];
    let path = checker.interpret(last, last.taken.len());
    let taken = path.visits.iter().filter(|visit| visit.seen.is_some()).count();
    let ending = (last.taken.len(), last.taken.len(), matches!(record.end, End::Failed(_)));
    require((taken, path.end, path.fails) == ending, "the interpreter ends alike", &path.visits)?;
    checker.effects(last, &path)?;
    checker.results(&path)?;
    if scenario.is_upgrading {
        return Ok(Some(path));
    }
    checker.deploy(&old, &path)?;
    if !checker.is_edited {
        let noticed = Interpreter::new(last, last.taken.len()).cancelled;
        for visit in path.visits.iter().filter_map(|visit| path.last_visit(&visit.name)) {
            broken_cancel_rule(scenario, record, &path, visit, noticed)
                .map_or(Ok(()), |rule| require(false, rule, visit))?;
        }
    }
    record.signals.iter().try_for_each(|sent| checker.signal(sent, last, &path))?;
    if !checker.is_edited && !case.continues {
        record.inspections.iter().try_for_each(|it| checker.inspection(it, last, &path))?;
    }
    let is_new = record.runs.iter().all(|run| run.version == 1) && case.start_ms > DEPLOY_MS;
    require(!is_new || last.patches.values().all(|it| *it), "a new workflow is patched", &"")?;
    require(!record.has_open_child, "no child outlasts its step", &"")?;
    Ok(Some(path))
}

fn require(holds: bool, rule: &'static str, details: &dyn std::fmt::Debug) -> Verdict {
    if holds { Ok(()) } else { Err(Violation { rule, details: format!("{details:?}") }) }
}

struct Checker<'a> {
    scenario: Scenario,
    case: &'a Case,
    record: &'a Record,
    /// Whether two different programs ran. Edits behind `patched` keep all guarantees of unchanged code.
    is_edited: bool,
}

impl Checker<'_> {
    fn interpret(&self, run: &Run, count: usize) -> Path {
        let (interpreter, program) = (Interpreter::new(run, count), self.case.version(run.version));
        let path = interpreter.block(&program, "", 0);
        if self.case.continues { path.then(|now| interpreter.block(&program, "+", now)) } else { path }
    }

    /// What the first version did with the results that are known to be committed.
    fn committed_before_deploy(&self) -> Path {
        let Record { runs, effects, inspections, deploy_date_ms, .. } = self.record;
        let by_effects = effects.iter().filter(|it| it.is_durable).map(|it| (&runs[it.run], it.after));
        let by_operator = inspections.iter().filter_map(|inspection| {
            // The second version may have found a result again that the first one lost in its last round.
            let old =
                results_in(inspection).take_while(|step| step.ended_ms <= Some(*deploy_date_ms)).count();
            runs.iter().find_map(|run| Some((run, shown_results(inspection, run)?.min(old))))
        });
        if !self.is_edited {
            return Path::default();
        }
        let most = by_operator.chain(by_effects).filter(|(run, _)| run.version == 0).max_by_key(|it| it.1);
        most.map(|(run, count)| self.interpret(run, count)).unwrap_or_default()
    }

    fn pauses(&self, old: &Path) -> Verdict {
        let Self { case, record, .. } = self;
        let removes_unfinished =
            matches!(case.edits[..], [(id, Edit::Remove)] if self.is_unfinished(id, old));
        let has_error =
            record.runs.iter().flat_map(|run| &run.taken).any(|it| !matches!(it.1, Seen::Value(_)));
        let may_pause = self.is_edited && (!case.is_harmless || removes_unfinished || has_error);
        // A history lacks the steps that a limit kept from beginning, so they look as if the edit had added them to their race.
        let met_limit = self.is_edited && record.pauses.iter().any(|reason| is_limit(reason));
        let rule =
            if self.is_edited { "a harmless edit never pauses" } else { "unchanged code never pauses" };
        for reason in &record.pauses {
            if let Some(step) = step_after_cancel(reason) {
                require(self.follows_cancel(step), "only an undecided effect pauses after a cancel", reason)?;
                continue;
            }
            if let Some((new, unreached)) = new_and_unreached_step(reason) {
                require(
                    self.may_repeat(new, unreached),
                    "only a new effect before an old one pauses",
                    reason,
                )?;
                require(may_pause || self.may_meet_new_step(old), rule, reason)?;
                continue;
            }
            let is_due = (is_limit(reason) && self.scenario.has_small_histories)
                || (is_exhaustion(reason) && record.effects.iter().any(|effect| effect.fails));
            require(is_due || may_pause || (met_limit && reason.contains("wins a race")), rule, reason)?;
        }
        require(record.end != End::StaysPaused || record.pause_for_edit().is_some(), "a resume goes on", &"")
    }

    /// Whether the first version may have left a step of this statement without taking its result.
    fn is_unfinished(&self, id: u32, old: &Path) -> bool {
        let mut names = self.record.entered_ms.keys().filter(|it| id_in(it) == Some(id));
        names.any(|name| old.last_visit(name).is_none_or(|visit| visit.seen.is_none()))
    }

    /// Whether a run took the cancel, and then entered this step, which has an effect and says nothing of cancels.
    fn follows_cancel(&self, step: &str) -> bool {
        let has_entered = |run: &Run| {
            let (path, noticed) =
                (self.interpret(run, run.taken.len()), Interpreter::new(run, run.taken.len()).cancelled);
            let mut visits = path.visits.iter().filter(|it| it.name == step && it.entered >= noticed);
            visits.any(|it| {
                it.step.mode == Mode::Ordinary && !it.step.action.is_wait() && !may_record_call(&path, it)
            })
        };
        !self.scenario.is_lax && self.record.runs.iter().any(has_entered)
    }

    /// Whether both steps have an effect, only `unreached` is old, and the second version awaited `new` without it.
    fn may_repeat(&self, new: &str, unreached: &str) -> bool {
        let Self { case, record, .. } = self;
        let has_effect = |version, name: &str| {
            let program = case.version(version);
            let step = statements(&program)
                .into_iter()
                .find(|it| Some(it.id) == id_in(name))
                .and_then(|it| it.form.step());
            step.is_some_and(|step| !step.action.is_wait())
        };
        let is_new = record.effects_of(new).all(|effect| record.runs[effect.run].version == 1);
        let is_old = record.entered_ms.get(unreached).is_some_and(|ms| *ms <= record.deploy_ms);
        let misses_it = |run: &Run| {
            run.seen(unreached).is_none() && self.interpret(run, run.taken.len()).last_visit(new).is_some()
        };
        let has_missed = record.runs.iter().filter(|run| run.version == 1).any(misses_it);
        self.is_edited && has_effect(1, new) && has_effect(0, unreached) && is_new && is_old && has_missed
    }

    /// Whether a harmless edit can lead to a step that has not begun, before the function waits where the first version did.
    fn may_meet_new_step(&self, old: &Path) -> bool {
        match &self.case.edits[..] {
            [(_, Edit::AddBefore(_) | Edit::AddAfter(_))] => true,
            [(id, Edit::Remove | Edit::SwapWithNext)] => {
                let edited = Vec::from_iter(
                    statements(&self.case.program).into_iter().find(|it| it.id == *id).cloned(),
                );
                self.was_cut_off() || statements(&edited).iter().any(|it| self.is_unfinished(it.id, old))
            }
            _ => false,
        }
    }

    /// Whether the first version entered a step that its history lacks, because of the deploy or a limit.
    fn was_cut_off(&self) -> bool {
        let Record { entered_ms, inspections, deploy_ms, deploy_date_ms, .. } = self.record;
        let has_begun = |name: &str| {
            let mut steps = inspections.iter().flat_map(|it| &it.steps);
            steps.any(|it| it.name == name && it.began_ms.is_some_and(|ms| ms <= *deploy_date_ms))
        };
        entered_ms.iter().any(|(name, ms)| ms <= deploy_ms && !has_begun(name))
    }

    fn repeats(&self) -> Verdict {
        // Only an operator lets a renamed step repeat its effect.
        let was_forced = self.record.pause_for_edit().is_some();
        let identity = |name: &str| if was_forced { name.to_owned() } else { original_name(name) };
        let durable = Vec::from_iter(self.record.effects.iter().filter(|effect| effect.is_durable));
        for (at, effect) in durable.iter().enumerate() {
            require(effect.key.is_some() || !effect.fails, "a panic changes no entity", effect)?;
            for earlier in &durable[..at] {
                let is_same_key = effect.key.is_some() && effect.key == earlier.key;
                require(
                    is_same_key == (identity(&effect.name) == identity(&earlier.name)),
                    "a step has one effect or key",
                    effect,
                )?;
                // A host that has lost its shard may still begin an attempt.
                let finished = &self.record.runs[earlier.run].taken[..earlier.after];
                let repeats = effect.action == Action::Call
                    && effect.run >= earlier.run
                    && finished.iter().any(|(name, _)| *name == effect.name);
                require(!repeats, "no finished step repeats", effect)?;
            }
        }
        Ok(())
    }

    /// Each effect is one of the interpreter's, and depends only on results that lasted.
    fn effects(&self, last: &Run, path: &Path) -> Verdict {
        for effect in self.record.effects.iter().filter(|effect| effect.is_durable) {
            let run = &self.record.runs[effect.run];
            if self.is_edited && run.version != last.version {
                continue;
            }
            require(last.taken.starts_with(&run.taken[..effect.after]), "each replay sees the same", effect)?;
            let is_entered =
                path.visits.iter().any(|it| it.name == effect.name && it.entered == effect.after);
            require(is_entered, "the interpreter has each effect", effect)?;
        }
        Ok(())
    }

    /// Each result tells the truth about its step.
    fn results(&self, path: &Path) -> Verdict {
        let record = self.record;
        for visit in &path.visits {
            match visit.seen {
                None => {}
                Some(Seen::Value(0)) if visit.step.action.is_wait() => {
                    let was_signalled =
                        record.runs.iter().any(|run| matches!(run.seen(&visit.name), Some(Seen::Value(1..))));
                    let is_due = record.taken_ms[&visit.name] >= earliest_end_ms(record, visit);
                    require(is_due || was_signalled, "no wait ends early", visit)?;
                }
                Some(Seen::Value(value)) if visit.step.action.is_wait() => {
                    let sent = record.signals.iter().find(|sent| sent.signal.value == Some(value));
                    require(
                        sent.is_some_and(|it| it.signal.name == visit.name),
                        "a signal has a sender",
                        visit,
                    )?;
                }
                Some(Seen::Value(value)) => {
                    let effect = record.effects.get(value as usize).filter(|it| it.is_durable && !it.fails);
                    require(
                        effect.is_some_and(|it| it.name == visit.name),
                        "a result has its effect",
                        visit,
                    )?;
                }
                Some(seen @ (Seen::Failed(outcome) | Seen::Cancelled(outcome))) => {
                    let has_effect = record.effects_of(&visit.name).next().is_some();
                    require(outcome == Outcome::Unknown || !has_effect, "NotExecuted has no effect", visit)?;
                    // A child that is entered again was cancelled by the drop.
                    let may_fail = visit.step.attempts == Attempts::FailAlways
                        || (visit.step.action == Action::Child && visit.is_reentry);
                    require(may_fail || seen != Seen::Failed(outcome), "a sound step does not fail", visit)?;
                }
            }
        }
        Ok(())
    }

    fn deploy(&self, old: &Path, new: &Path) -> Verdict {
        let was_resumed = self.record.pause_for_edit().is_some();
        for visit in old.visits.iter().filter(|visit| visit.seen.is_some()) {
            let again = new.last_visit(&visit.name);
            let is_same = again.is_none_or(|it| it.seen.is_none() || it.seen == visit.seen);
            require(is_same, "a deploy changes no result", visit)?;
            let is_effect = matches!(visit.seen, Some(Seen::Value(_))) && !visit.step.action.is_wait();
            let is_hidden = new.fails && is_effect && again.is_none();
            require(was_resumed || !is_hidden, "no failure hides a finished effect", visit)?;
        }
        for (race, winner, _) in &old.winners {
            let Some((.., time)) = new.winners.iter().find(|it| it.0 == *race && it.1 != *winner) else {
                continue;
            };
            require(was_resumed, "a deploy changes no winner", race)?;
            let deciding = new.visits.iter().find(|visit| visit.left == *time && visit.seen.is_some());
            let had_lost = deciding.is_some_and(|visit| had_lost(old, new, visit));
            require(!had_lost, "a recorded loser never wins", race)?;
        }
        Ok(())
    }

    fn signal(&self, sent: &SentSignal, last: &Run, path: &Path) -> Verdict {
        let (record, name) = (self.record, &sent.signal.name);
        let takes = |run: &Run| sent.signal.value.is_some_and(|it| run.seen(name) == Some(Seen::Value(it)));
        if takes(last) {
            require(sent.answer.is_ok(), "a refused signal never counts", sent)?;
            return require(sent.repeat == Some(Ok(())), "a signal that counted can be repeated", sent);
        }
        if sent.answer.is_err() || (self.is_edited && record.runs.iter().any(takes)) {
            return Ok(());
        }
        require(record.untaken_signals.contains(name), "an accepted signal is taken or listed", sent)?;
        // After `continue_as` the history is empty, so a name that took no value counts as one that is still to come.
        let has_continued =
            record.entered_ms.iter().any(|(it, ms)| it.contains('+') && *ms <= sent.answered_ms);
        if has_continued && !name.contains('+') && !matches!(last.seen(name), Some(Seen::Value(1..))) {
            return Ok(());
        }
        let is_passed_over = sent.signal.value.is_some() && matches!(last.seen(name), Some(Seen::Value(_)));
        require(!is_passed_over, "an accepted signal beats other values and the deadline", sent)?;
        if self.is_edited || path.last_visit(name).is_some_and(|visit| visit.is_reentry) {
            return Ok(());
        }
        let earlier = record.inspections.iter().filter(|it| it.at_ms <= sent.sent_ms);
        for step in earlier.flat_map(|it| &it.steps).filter(|step| step.name == *name) {
            require(step.state != "dropped", "a dropped step refuses signals", sent)?;
            let is_wrong = step.state == "waiting" && sent.signal.value.is_none();
            require(!is_wrong, "a waiting step refuses a wrong type", sent)?;
        }
        Ok(())
    }

    fn inspection(&self, inspection: &Inspection, last: &Run, path: &Path) -> Verdict {
        let count = shown_results(inspection, last);
        require(count.is_some(), "an operator sees the results in their order", &inspection.at_ms)?;
        for step in &inspection.steps {
            let visit = path.visits.iter().rfind(|it| it.name == step.name && Some(it.entered) <= count);
            let is_dropped = visit.is_some_and(|it| it.is_dropped() && Some(it.left) <= count);
            let details = (inspection.at_ms, &step.name);
            require(is_dropped == (step.state == "dropped"), "an operator sees what is dropped", &details)?;
            if step.due_ms.is_some() && visit.is_some_and(|it| it.step.action.is_wait()) {
                let mut all = self.record.inspections.iter().flat_map(|it| &it.steps);
                let moves = all.any(|it| it.name == step.name && it.due_ms > step.due_ms);
                require(!moves, "a wait keeps its timer", &details)?;
            }
        }
        Ok(())
    }
}

/// Whether the first version dropped this visit of the second. A step that is entered once more afterwards begins anew.
fn had_lost(old: &Path, new: &Path, visit: &Visit) -> bool {
    let count = |visits: &[Visit], until| {
        visits.iter().filter(|it| it.name == visit.name && it.entered <= until).count()
    };
    let is_further_entry =
        visit.is_reentry && count(&new.visits, visit.entered) > count(&old.visits, usize::MAX);
    !is_further_entry && old.last_visit(&visit.name).is_some_and(Visit::is_dropped)
}

/// The number of results that an operator saw, if the run began with exactly those.
fn shown_results(inspection: &Inspection, run: &Run) -> Option<usize> {
    let shown = Vec::from_iter(results_in(inspection));
    let is_same = |((name, seen), step): (&(String, Seen), &&StepReport)| {
        let value = (step.state == "done").then(|| step.result.as_u64().unwrap_or_default());
        *name == step.name && value == if let Seen::Value(it) = seen { Some(*it) } else { None }
    };
    run.taken.get(..shown.len())?.iter().zip(&shown).all(is_same).then_some(shown.len())
}

fn results_in(inspection: &Inspection) -> impl Iterator<Item = &StepReport> {
    inspection.steps.iter().filter(|step| step.is_finished() && !step.name.starts_with("patched: "))
}
