//! What a workflow's function, the outside world and the callers saw of one case. Times count from the start of the cluster.

use std::collections::BTreeMap;
use std::fmt;

use synod::prelude::{Outcome, WorkflowError};
use synod::services::entities::StepReport;

use super::program::{Action, Signal};

#[derive(Clone, Default)]
pub(super) struct Record {
    pub(super) runs: Vec<Run>,
    /// The index of each is the result of its step.
    pub(super) effects: Vec<Effect>,
    /// When any run first entered each step.
    pub(super) entered_ms: BTreeMap<String, u64>,
    /// When any run first took a result of each step that is no error.
    pub(super) taken_ms: BTreeMap<String, u64>,
    pub(super) inspections: Vec<Inspection>,
    pub(super) signals: Vec<SentSignal>,
    /// When the first version stopped.
    pub(super) deploy_ms: u64,
    /// That time in milliseconds since 1970.
    pub(super) deploy_date_ms: u64,
    /// When the cancel got `Ok`.
    pub(super) cancelled_ms: Option<u64>,
    /// The reason of each pause. An operator resumed after each.
    pub(super) pauses: Vec<String>,
    pub(super) end: End,
    pub(super) untaken_signals: Vec<String>,
    pub(super) has_open_child: bool,
}

/// One run of the function from its start. It begins with the results of the run that it continues.
#[derive(Clone, Debug, Default)]
pub(super) struct Run {
    pub(super) version: usize,
    pub(super) taken: Vec<(String, Seen)>,
    pub(super) patches: BTreeMap<String, bool>,
}

/// The result of a step. A wait without a value gives zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    Value(u64),
    Failed(Outcome),
    Cancelled(Outcome),
}

/// One attempt of a step.
#[derive(Clone, Debug)]
pub(super) struct Effect {
    pub(super) name: String,
    pub(super) action: Action,
    pub(super) run: usize,
    /// How many results that run had taken when it entered the step.
    pub(super) after: usize,
    pub(super) at_ms: u64,
    pub(super) key: Option<String>,
    pub(super) fails: bool,
    /// Whether it reached the outside world, or an entity has it at the end.
    pub(super) is_durable: bool,
}

/// The steps of an open workflow, as an operator saw them.
#[derive(Clone)]
pub(super) struct Inspection {
    pub(super) at_ms: u64,
    pub(super) steps: Vec<StepReport>,
}

#[derive(Clone, Debug)]
pub(super) struct SentSignal {
    pub(super) signal: Signal,
    pub(super) sent_ms: u64,
    pub(super) answered_ms: u64,
    pub(super) answer: Result<(), WorkflowError>,
    /// The answer to a repeat after the end.
    pub(super) repeat: Option<Result<(), WorkflowError>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum End {
    #[default]
    Hangs,
    /// Resuming does not help.
    StaysPaused,
    /// With the run that ended it.
    Done(usize),
    Failed(usize),
}

pub(super) fn is_limit(reason: &str) -> bool {
    reason.contains("::steps_max") || reason.contains("::bytes_max")
}

/// The reason of a pause after the last attempt.
pub(super) fn is_exhaustion(reason: &str) -> bool {
    reason.contains("failed at attempt 1:")
}

/// The step that a pause after a cancel names.
pub(super) fn step_after_cancel(reason: &str) -> Option<&str> {
    reason.strip_prefix("it was cancelled")?.split('"').nth(1)
}

/// The new step and the unreached one that a pause names, if the first may repeat the second.
pub(super) fn new_and_unreached_step(reason: &str) -> Option<(&str, &str)> {
    let (new, unreached) = reason.split_once("would begin before")?;
    new.split('"').nth(1).zip(unreached.split('"').nth(1))
}

impl Record {
    pub(super) fn effects_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Effect> {
        self.effects.iter().filter(move |effect| effect.is_durable && effect.name == name)
    }

    /// The reason of the first pause that only an edit can explain.
    pub(super) fn pause_for_edit(&self) -> Option<&String> {
        self.pauses
            .iter()
            .find(|reason| !is_limit(reason) && !is_exhaustion(reason) && step_after_cancel(reason).is_none())
    }
}

impl Run {
    pub(super) fn seen(&self, name: &str) -> Option<Seen> {
        self.taken.iter().find(|(taken, _)| taken == name).map(|(_, seen)| *seen)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, Run { version, taken, patches }) in self.runs.iter().enumerate() {
            let taken = Vec::from_iter(taken.iter().map(|(name, seen)| format!("{name}={seen:?}")));
            writeln!(f, "  run {number} of version {version}: {} {patches:?}", taken.join(" "))?;
        }
        for (number, Effect { name, run, at_ms, is_durable, .. }) in self.effects.iter().enumerate() {
            writeln!(f, "  effect {number} of step {name} by run {run} at {at_ms}, durable: {is_durable}")?;
        }
        for same in self.inspections.chunk_by(|one, other| one.steps == other.steps) {
            let steps = Vec::from_iter(same[0].steps.iter().map(|it| format!("{}={}", it.name, it.state)));
            writeln!(f, "  inspected at {}: {}", same[0].at_ms, steps.join(" "))?;
        }
        self.signals.iter().try_for_each(|signal| writeln!(f, "  {signal:?}"))?;
        let Self { entered_ms, cancelled_ms, pauses, end, untaken_signals, .. } = self;
        writeln!(f, "  entered {entered_ms:?}, cancelled {cancelled_ms:?}, untaken {untaken_signals:?}")?;
        writeln!(f, "  {end:?} after the pauses {:?}", &pauses[..pauses.len().min(3)])
    }
}
