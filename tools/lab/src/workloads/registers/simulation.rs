//! `synod sim registers`: the options of the simulation in `synod_protocols`, and its results.

use std::time::Duration;

use clap::Args;
use synod::protocols::paxos::registers::simulation::{self, Options};

use crate::sim::{ProfileName, SeedFailure, SeedOutcome, SimWorkload};

/// Simulates registers. Checks the rules of Paxos after each step, and linearizability at the end.
#[derive(Args, Debug)]
pub(super) struct RegisterSimulation {
    /// Faults that may strike.
    #[arg(long, value_enum, default_value_t = ProfileName::Swarm)]
    profile: ProfileName,
    /// Number of nodes, 1 to 15. Default: each seed draws 1 to 7.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=15))]
    nodes: Option<u64>,
    /// Simulated seconds during which faults strike.
    #[arg(long, value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Number of last events to print of a seed that fails.
    #[arg(long, value_name = "N", default_value_t = 80)]
    tail: usize,
}

impl SimWorkload for RegisterSimulation {
    fn run(&self, seed: u64) -> SeedOutcome {
        let duration = Duration::from_secs(self.seconds);
        let options = Options { nodes: self.nodes, duration, profile: self.profile.into(), tail: self.tail };
        let outcome = simulation::run(seed, &options);
        SeedOutcome {
            hashes: vec![outcome.hash],
            simulated: outcome.simulated,
            events: outcome.events,
            commands: outcome.commands,
            faults: outcome.faults,
            counters: outcome.reached,
            failure: outcome.failure.map(|it| SeedFailure::of_violation(seed, &it.violation, &it.tail)),
        }
    }

    fn arguments(&self) -> String {
        let nodes = self.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
        format!("--profile {}{nodes} --seconds {}", self.profile, self.seconds)
    }
}
