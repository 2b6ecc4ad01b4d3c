//! `synod sim bft`: the scenarios of Twins in `synod_protocols`, and their results.

use clap::Args;
use serde_json::{Value, json};
use synod::protocols::bft::simulation::Twins;
use synod::protocols::sim::{Commands, Report};

use super::workload::Workload;
use crate::sim::{SeedFailure, SeedOutcome, SimEntry, SimWorkload};

pub(super) fn workload() -> Workload {
    Workload::new("bft").with_sim(SimEntry::of::<TwinsSimulation>("0..1000"))
}

/// Simulates a Byzantine group whose liars are twins: two processes with one key. Each view has its own leader and partitions.
#[derive(Args, Debug)]
struct TwinsSimulation {
    /// Number of twins, 1 to 5. The group has three times as many members, and one more.
    #[arg(long, value_name = "F", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    faults: u8,
    /// Add a twin beyond what the group tolerates. Some seeds then fail with a fork.
    #[arg(long)]
    extra_twin: bool,
}

impl SimWorkload for TwinsSimulation {
    fn run(&self, seed: u64) -> SeedOutcome {
        let faults = usize::from(self.faults);
        let outcome = Twins::new(3 * faults + 1, faults, faults + usize::from(self.extra_twin)).run(seed);
        let story: String = outcome.story.iter().map(|line| format!("\n  {line}")).collect();
        SeedOutcome {
            hashes: vec![outcome.hash],
            simulated: outcome.simulated,
            events: outcome.steps,
            commands: Commands { ok: outcome.calls.0, refused: 0, unknown: outcome.calls.1 },
            counters: outcome.counters,
            failure: outcome
                .violation
                .map(|violation| SeedFailure::new(seed, &format!("{violation}{story}"))),
            ..SeedOutcome::default()
        }
    }

    fn arguments(&self) -> String {
        format!("--faults {}{}", self.faults, if self.extra_twin { " --extra-twin" } else { "" })
    }

    fn text(&self, report: &Report) -> String {
        let (Report { seeds, events, commands, .. }, seconds) = (report, report.wall.as_secs_f64());
        let counters: String =
            report.reached.iter().map(|(name, count)| format!("{name}: {count}\n")).collect();
        format!(
            "scenarios: {seeds}, with {events} events in {seconds:.1} s\ncommands: {} ok, {} unknown\n{counters}",
            commands.ok, commands.unknown
        )
    }

    fn json(&self, report: &Report) -> Value {
        json!({
            "seeds": report.seeds,
            "wall_seconds": report.wall.as_secs_f64(),
            "events": report.events,
            "commands": {"ok": report.commands.ok, "unknown": report.commands.unknown},
            "reached": report.reached,
        })
    }
}
