//! The result of one seed, and the JSON of many.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value, json};
use synod::protocols::sim::{Commands, FaultKind, Report, Tally, TraceLine, Violation};

/// The result of one seed.
#[derive(Default)]
pub(crate) struct SeedOutcome {
    /// Two runs with equal hashes are the same run.
    pub(crate) hashes: Vec<u64>,
    pub(crate) simulated: Duration,
    pub(crate) events: u64,
    pub(crate) commands: Commands,
    pub(crate) faults: Tally,
    /// Rare paths and other counters. Their sums are [`Report::reached`].
    pub(crate) counters: BTreeMap<&'static str, u64>,
    pub(crate) failure: Option<SeedFailure>,
}

/// A seed that failed.
pub(crate) struct SeedFailure {
    pub(crate) seed: u64,
    pub(crate) text: String,
    /// The same as a JSON object.
    pub(crate) json: Value,
    /// The command that repeats a smaller run.
    pub(crate) smaller_replay: Option<String>,
}

impl SeedFailure {
    /// A failure that one sentence describes.
    pub(crate) fn new(seed: u64, reason: &str) -> Self {
        let json = json!({"seed": seed, "failure": reason});
        Self { seed, text: format!("seed {seed}: {reason}"), json, smaller_replay: None }
    }

    /// A broken invariant of a protocol, and the last events before it.
    pub(crate) fn of_violation(seed: u64, violation: &Violation, tail: &[TraceLine]) -> Self {
        let events: String = tail.iter().map(|line| format!("\n  {line}")).collect();
        let json = json!({
            "seed": seed,
            "invariant": violation.invariant,
            "violation": violation.to_string(),
            "tail": lines(tail),
        });
        Self { seed, text: format!("seed {seed}: {violation}{events}"), json, smaller_replay: None }
    }
}

/// Everything that the text of a report has.
pub(super) fn report_json(report: &Report) -> Value {
    let never: Vec<&str> =
        report.reached.iter().filter(|(_, count)| **count == 0).map(|(path, _)| *path).collect();
    let (seconds, Commands { ok, refused, unknown }) = (report.simulated.as_secs_f64(), report.commands);
    json!({
        "seeds": report.seeds,
        "simulated_seconds": seconds,
        "simulated_hours": seconds / 3600.0,
        "wall_seconds": report.wall.as_secs_f64(),
        "times_real_time": report.speed(),
        "events": report.events,
        "commands": {"ok": ok, "refused": refused, "unknown": unknown},
        "faults": fault_counts(report, FaultKind::of_machines()),
        "reached": report.reached,
        "never_reached": never,
    })
}

/// The requested and the injected faults of these kinds, by name.
pub(crate) fn fault_counts(report: &Report, kinds: impl Iterator<Item = FaultKind>) -> Map<String, Value> {
    let entry = |kind: FaultKind| {
        let count = report.faults.count(kind);
        (kind.name().to_owned(), json!({"requested": count.requested, "injected": count.injected}))
    };
    kinds.map(entry).collect()
}

/// Events as text.
pub(crate) fn lines(events: &[TraceLine]) -> Vec<String> {
    events.iter().map(ToString::to_string).collect()
}
