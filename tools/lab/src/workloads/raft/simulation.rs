//! `synod sim raft`: the options of the simulation in `synod_protocols`, and its results.

use std::time::Duration;

use clap::Args;
use serde_json::Value;
use synod::protocols::raft::simulation::{self, Options, RARE_PATHS, Reduction};

use super::shrink::{SmallestRun, find_smaller};
use crate::failure::Failure;
use crate::sim::{ProfileName, SeedFailure, SeedOutcome, SimEntry, SimWorkload, replay_command};
use crate::workloads::workload::Workload;

const NAME: &str = "raft";

pub(crate) fn workload() -> Workload {
    Workload::new(NAME).with_sim(SimEntry::of::<RaftSimulation>("0..200"))
}

/// Simulates Raft groups, and checks every invariant after each step.
#[derive(Args, Debug)]
struct RaftSimulation {
    /// Faults that may strike.
    #[arg(long, value_enum, default_value_t = ProfileName::Swarm)]
    profile: ProfileName,
    /// Number of nodes of each group, 1 to 15. Default 5. With `swarm` and `safety`, each seed draws 1 to 7.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=15))]
    nodes: Option<u64>,
    /// Minimum simulated time of a seed, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Minimum number of commands of a seed.
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    commands: u64,
    /// Commands per simulated second. Default: each seed draws 50 to 125.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: Option<u32>,
    /// Number of last events to print of a seed that fails.
    #[arg(long, value_name = "N", default_value_t = 80)]
    tail: usize,
    /// Search for the smallest run of this seed that breaks the same invariant.
    #[arg(long, value_name = "SEED", conflicts_with_all = ["seeds", "twice", "hashes"])]
    shrink: Option<u64>,
    /// Maximum time of a search for a smaller run, in seconds. A seed that fails starts one too.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    shrink_seconds: u64,
    /// Leave out these parts of a run. A search prints them with the smaller run that it found.
    #[arg(long, value_name = "PARTS", default_value = "")]
    reduce: Reduction,
}

impl SimWorkload for RaftSimulation {
    fn run(&self, seed: u64) -> SeedOutcome {
        let outcome = simulation::run(seed, &self.options());
        SeedOutcome {
            hashes: vec![outcome.hash],
            simulated: outcome.simulated,
            events: outcome.events,
            commands: outcome.commands,
            faults: outcome.faults,
            counters: outcome.reached,
            failure: outcome.failure.as_ref().map(seed_failure),
        }
    }

    fn arguments(&self) -> String {
        self.arguments_with(self.nodes, &self.reduce)
    }

    fn rare_paths(&self) -> &'static [&'static str] {
        &RARE_PATHS
    }

    fn shrink(&self, mut failure: SeedFailure) -> SeedFailure {
        failure.json["smaller"] = Value::Null;
        match self.find_smaller(failure.seed) {
            Some(smaller) => self.with_smaller(failure, &smaller),
            None => failure,
        }
    }

    fn shrink_only(&self) -> Option<Result<SeedFailure, Failure>> {
        let seed = self.shrink?;
        Some(match self.find_smaller(seed) {
            Some(smaller) => Ok(self.with_smaller(seed_failure(&smaller.run.failure), &smaller)),
            None => Err(Failure::new(format!("seed {seed} breaks nothing: there is nothing to shrink"))),
        })
    }
}

impl RaftSimulation {
    fn options(&self) -> Options {
        Options {
            nodes: self.nodes,
            duration: Duration::from_secs(self.seconds),
            commands: self.commands,
            rate: self.rate,
            profile: self.profile.into(),
            tail: self.tail,
            reduction: self.reduce.clone(),
        }
    }

    fn find_smaller(&self, seed: u64) -> Option<SmallestRun> {
        find_smaller(seed, &self.options(), Duration::from_secs(self.shrink_seconds))
    }

    fn with_smaller(&self, mut failure: SeedFailure, smaller: &SmallestRun) -> SeedFailure {
        let options = &smaller.run.options;
        let replay =
            replay_command(NAME, failure.seed, &self.arguments_with(options.nodes, &options.reduction));
        failure.json["smaller"] = smaller.json(&replay);
        SeedFailure { text: smaller.to_string(), smaller_replay: Some(replay), ..failure }
    }

    fn arguments_with(&self, nodes: Option<u64>, reduction: &Reduction) -> String {
        let mut text = format!("--profile {}", self.profile);
        if let Some(nodes) = nodes {
            text.push_str(&format!(" --nodes {nodes}"));
        }
        text.push_str(&format!(" --seconds {} --commands {}", self.seconds, self.commands));
        if let Some(rate) = self.rate {
            text.push_str(&format!(" --rate {rate}"));
        }
        if *reduction != Reduction::default() {
            text.push_str(&format!(" --reduce {reduction}"));
        }
        text
    }
}

fn seed_failure(failure: &simulation::Failure) -> SeedFailure {
    SeedFailure::of_violation(failure.seed, &failure.violation, &failure.tail)
}
