//! Searches for a bounded time for the smallest run that fails as a seed does.
//!
//! How a run is made smaller stands in the simulation itself.

use std::time::{Duration, Instant};
use std::{fmt, panic};

use indicatif::ProgressBar;
use serde_json::{Value, json};
use synod::protocols::raft::simulation::{Options, Shrunk, shrink};

use crate::sim::lines;

/// The smallest run found.
pub(super) struct SmallestRun {
    /// What it is.
    pub(super) run: Shrunk,
    /// How many faults the seed's own run has.
    pub(super) faults_before: usize,
}

/// Looks for at most so long; `None` when the seed breaks nothing.
pub(super) fn find_smaller(seed: u64, options: &Options, longest: Duration) -> Option<SmallestRun> {
    let bar = ProgressBar::new_spinner();
    let start = Instant::now();
    // The sweep has shown where a machine panics; hundreds of repetitions say nothing more.
    let loud = panic::take_hook();
    panic::set_hook(Box::new(|_| {}));
    let run = shrink(seed, options, |best| {
        bar.set_message(format!("{} runs, {} faults left", best.runs, best.faults.len()));
        bar.tick();
        start.elapsed() < longest
    });
    panic::set_hook(loud);
    bar.finish_and_clear();
    Some(SmallestRun { run: run?, faults_before: options.schedule(seed).faults.len() })
}

impl SmallestRun {
    /// The run as JSON, with the command that repeats it.
    pub(super) fn json(&self, replay: &str) -> Value {
        let Self { run, faults_before } = self;
        let faults = run.faults.iter();
        let faults =
            faults.map(|(at, fault)| json!({"at_seconds": at.0 as f64 / 1e9, "fault": format!("{fault:?}")}));
        json!({
            "runs": run.runs,
            "nodes": run.options.nodes_of(run.seed),
            "violation": run.failure.violation.to_string(),
            "faults_before": faults_before,
            "faults": faults.collect::<Vec<_>>(),
            "tail": lines(&run.failure.tail),
            "replay": replay,
        })
    }
}

impl fmt::Display for SmallestRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { run, faults_before } = self;
        let nodes = run.options.nodes_of(run.seed);
        let (faults, runs) = (run.faults.len(), run.runs);
        writeln!(f, "seed {}: {}", run.seed, run.failure.violation)?;
        writeln!(f, "the smallest of {runs} runs: {nodes} nodes, {faults} of {faults_before} faults")?;
        for (at, fault) in &run.faults {
            writeln!(f, "  {:>12.6} {fault:?}", at.0 as f64 / 1e9)?;
        }
        write!(f, "its last events")?;
        run.failure.tail.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}
