//! Checks the cases of each seed, counts what occurred in them, and shrinks a failure.
//!
//! `SYNOD_PROGRAMS` is the number of cases for each seed. `SYNOD_SHRINK` is a part of the rule whose failure is shrunk.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};

use super::checker::{Violation, check};
use super::cluster::run_cases;
use super::generator::Scenario;
use super::interpreter::Path;
use super::program::{Case, id_in, statements};
use super::record::{Record, is_exhaustion, is_limit, new_and_unreached_step, step_after_cancel};
use super::shrinker::shrink;
use crate::seeds::seeds_or;

/// Each has to occur in a sweep.
const EXPECTED: &str = "ran If, ran Loop, ran Compensate, ran Recover, ran Join, ran TryJoin, ran FanOut, ran Select, \
    ran Stream, ran Pinned, ran Reenter, ran Timeout, ran UntilCancel, ran Patched, \
    took Change, took Ask, took Call, took Child, took Sleep, took SleepUntil, took Signal, \
    dropped Ask, dropped Call, dropped Child, dropped Sleep, dropped Signal, unpolled Call, re-entry, \
    Ordinary Failed, Ordinary Cancelled, Strict Cancelled, WithoutCancel Value, signal Ok, signal TooLate, untaken signal, \
    deployed Remove, deployed Rename, deployed AddBefore, deployed AddAfter, deployed SwapWithNext, deployed Wrap, patched true, patched false, \
    continued, replay, lost round, repeated call, pause for attempts, pause for an edit, pause for a new step, pause after a cancel, end Done, end Failed";

#[test]
#[ignore = "slow"]
fn each_generated_program_keeps_the_guarantees() {
    let count = variable("SYNOD_PROGRAMS").map_or(300, |it| it.parse().expect("SYNOD_PROGRAMS is a number"));
    let (mut counts, mut failures) = (Counts::default(), Vec::new());
    let scenarios = Vec::from_iter(seeds_or(0..3).map(Scenario::new));
    for &scenario in &scenarios {
        failures.extend(failures_among(scenario, scenario.cases(count), &mut counts));
        if failures.len() > 500 {
            break;
        }
    }
    println!("{:?}", counts.0);
    report(failures);
    // One seed alone repeats a failure.
    if scenarios.len() >= 3 {
        let limit = scenarios.iter().any(|it| it.has_small_histories).then_some("pause for a limit");
        let missing =
            Vec::from_iter(EXPECTED.split(", ").chain(limit).filter(|it| !counts.0.contains_key(*it)));
        assert!(missing.is_empty(), "these never occurred: {missing:?}");
    }
}

struct Failure {
    scenario: Scenario,
    case: Case,
    record: Record,
    violation: Violation,
}

fn failures_among(scenario: Scenario, cases: Vec<Case>, counts: &mut Counts) -> Vec<Failure> {
    let mut failures = Vec::new();
    for (record, case) in run_cases(scenario, &cases).into_iter().zip(cases) {
        match check(scenario, &case, &record) {
            Ok(path) => counts.add_case(&case, &record, &path.unwrap_or_default()),
            Err(violation) => failures.push(Failure { scenario, case, record, violation }),
        }
    }
    failures
}

/// Prints the smallest failures of each rule, shrinks one, and panics.
fn report(mut failures: Vec<Failure>) {
    failures.sort_by_cached_key(|it| (it.violation.rule, it.case.size()));
    for same in failures.chunk_by(|one, other| one.violation.rule == other.violation.rule) {
        same.iter().take(3).for_each(|failure| println!("One of {} that {failure}", same.len()));
    }
    let (count, part) = (failures.len(), variable("SYNOD_SHRINK").unwrap_or_default());
    let chosen = failures.into_iter().filter(|it| it.violation.rule.contains(&part));
    if let Some(mut least) = chosen.min_by_key(|it| it.case.size()) {
        shrink(least.case.clone(), |candidates| {
            // A failure may depend on the order of polls and the moment of a fault, so each candidate runs several times.
            let copies = 0..(100 / candidates.len() as u64).max(3);
            let copy = |case: &Case, n: u64| Case { start_ms: case.start_ms + n * n, ..case.clone() };
            let cases =
                candidates.iter().flat_map(|case| copies.clone().map(move |n| copy(case, n))).collect();
            let failures = failures_among(least.scenario, cases, &mut Counts::default());
            least = failures.into_iter().find(|it| it.violation.rule == least.violation.rule)?;
            Some(least.case.clone())
        });
        println!("Shrunk from those that {least}SYNOD_SEEDS={} repeats the failure", least.scenario.seed);
    }
    assert_eq!(count, 0, "so many programs break a rule");
}

#[expect(clippy::disallowed_methods, reason = "it configures a test, not a node")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scenario, case, record, violation: Violation { rule, details } } = self;
        write!(f, "break {rule:?}: {details}\n  {scenario:?}\n  {case:?}\n{record}")
    }
}

/// How often each construct and fault occurred in the cases that passed.
#[derive(Default)]
struct Counts(BTreeMap<String, usize>);

impl Counts {
    fn add_case(&mut self, case: &Case, record: &Record, path: &Path) {
        let ids = Vec::from_iter(path.visits.iter().filter_map(|it| id_in(&it.name)));
        let version = record.runs.last().map_or(0, |run| run.version);
        for statement in statements(&case.version(version)) {
            // The last block is the one that a run is least sure to reach.
            if statement.blocks.last().is_some_and(|block| block.iter().any(|it| ids.contains(&it.id))) {
                self.add("ran", &statement.form);
            }
        }
        for visit in &path.visits {
            self.add(if visit.is_dropped() { "dropped" } else { "took" }, &visit.step.action);
            visit.seen.iter().for_each(|seen| self.add(&format!("{:?}", visit.step.mode), seen));
            if visit.was_unpolled {
                self.add("unpolled", &visit.step.action);
            }
        }
        for sent in &record.signals {
            self.add("signal", sent.answer.as_ref().err().map_or(&sent.answer, |error| error as &dyn Debug));
        }
        case.edits
            .iter()
            .filter(|_| record.runs[0].version < version)
            .for_each(|it| self.add("deployed", &it.1));
        record.runs.last().iter().flat_map(|run| run.patches.values()).for_each(|it| self.add("patched", it));
        self.add("end", &record.end);
        let sound = || record.effects.iter().filter(|effect| !effect.fails);
        let events = [
            ("programs", true),
            ("replay", record.runs.len() > 1),
            ("re-entry", path.visits.iter().any(|visit| visit.is_reentry)),
            ("continued", path.visits.iter().any(|visit| visit.name.contains('+'))),
            ("lost round", sound().any(|effect| !effect.is_durable)),
            (
                "repeated call",
                sound().any(|it| {
                    it.key.is_some() && record.effects_of(&it.name).any(|other| other.run > it.run)
                }),
            ),
            ("untaken signal", !record.untaken_signals.is_empty()),
            ("pause for a limit", record.pauses.iter().any(|it| is_limit(it))),
            ("pause for attempts", record.pauses.iter().any(|it| is_exhaustion(it))),
            ("pause for an edit", record.pause_for_edit().is_some()),
            ("pause for a new step", record.pauses.iter().any(|it| new_and_unreached_step(it).is_some())),
            ("pause after a cancel", record.pauses.iter().any(|it| step_after_cancel(it).is_some())),
        ];
        events.iter().filter(|it| it.1).for_each(|it| *self.0.entry(it.0.to_owned()).or_default() += 1);
    }

    /// Counts the variant of a value.
    fn add(&mut self, label: &str, value: &dyn Debug) {
        let mut key = format!("{label} {value:?}");
        key.truncate(key.find('(').unwrap_or(key.len()));
        *self.0.entry(key).or_default() += 1;
    }
}
