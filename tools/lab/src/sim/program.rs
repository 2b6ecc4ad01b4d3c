//! A program on `synod::sim` as a workload without options of its own.

use std::panic::catch_unwind;

use serde_json::{Value, json};
use synod::protocols::sim::Report;
use synod::sim::Outcome;

use super::outcome::{SeedFailure, SeedOutcome};
use super::workload::{SimEntry, SimWorkload};

/// Runs one seed on whole nodes. An error or a panic fails the seed.
#[derive(Clone, Copy)]
pub(crate) struct NodeProgram(pub(crate) fn(u64) -> Outcome<Result<(), String>>);

impl NodeProgram {
    pub(crate) fn entry(self, about: &'static str) -> SimEntry {
        SimEntry {
            default_seeds: "0..10",
            add_options: Box::new(move |command| command.about(about)),
            create: Box::new(move |_| Ok(Box::new(self))),
        }
    }
}

impl SimWorkload for NodeProgram {
    fn run(&self, seed: u64) -> SeedOutcome {
        match catch_unwind(|| (self.0)(seed)) {
            Ok(Outcome { value, events, packets, simulated, .. }) => SeedOutcome {
                hashes: vec![events.hash, packets.hash],
                simulated,
                events: events.count,
                failure: value.err().map(|reason| SeedFailure::new(seed, &reason)),
                ..SeedOutcome::default()
            },
            Err(panic) => {
                let formatted = panic.downcast_ref::<String>().map(String::as_str);
                let reason = formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("a panic");
                SeedOutcome { failure: Some(SeedFailure::new(seed, reason)), ..SeedOutcome::default() }
            }
        }
    }

    fn arguments(&self) -> String {
        String::new()
    }

    fn text(&self, report: &Report) -> String {
        let (minutes, wall) = (report.simulated.as_secs_f64() / 60.0, report.wall.as_secs_f64());
        format!(
            "{} seeds, {minutes:.1} simulated minutes in {wall:.1} s, {} events\n",
            report.seeds, report.events
        )
    }

    fn json(&self, report: &Report) -> Value {
        json!({
            "seeds": report.seeds,
            "simulated_seconds": report.simulated.as_secs_f64(),
            "wall_seconds": report.wall.as_secs_f64(),
            "events": report.events,
        })
    }
}
