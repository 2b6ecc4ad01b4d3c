//! `synod sim store`: the sweeps of the stores' machines. It also counts the seeds that break guarantees which their level does not give.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use clap::{Args, ValueEnum};
use synod::protocols::store::Conflicts;
use synod::protocols::store::causal::simulation::{self as causal, CausalOptions};
use synod::protocols::store::invariants::{Resolution, StoreHistory};
use synod::protocols::store::quorum::QuorumLevel;
use synod::protocols::store::quorum::simulation::{self as quorum, QuorumRunOptions};

use crate::check::{Consistency, is_linearizable};
use crate::sim::{ProfileName, SeedFailure, SeedOutcome, SimWorkload};

/// Simulates the replicas of a store, and judges what clients saw by the checker of its level.
///
/// The report also counts the seeds that are not linearizable, regular or causal where the level does not promise that.
/// The level `strong` is `synod sim registers`.
#[derive(Args, Debug)]
pub(super) struct StoreSimulation {
    /// The level. Default: the seeds take turns.
    #[arg(long, value_enum)]
    level: Option<SimulatedLevel>,
    /// What the store does with concurrent writes. Default: the seeds take turns.
    #[arg(long, value_enum)]
    conflicts: Option<ConflictsName>,
    /// Faults that may strike.
    #[arg(long, value_enum, default_value_t = ProfileName::Swarm)]
    profile: ProfileName,
    /// Number of nodes, 3 to 15. Default: each seed draws up to 6.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(3..=15))]
    nodes: Option<u64>,
    /// Simulated seconds during which faults strike.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SimulatedLevel {
    Quorum,
    Causal,
    Eventual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ConflictsName {
    Siblings,
    LastWriterWins,
}

/// For each level, the counters of the seeds that are not linearizable, not regular and not causal.
const WEAKNESSES: [[&str; 3]; 3] = [
    ["quorum: not linearizable", "quorum: not regular", "quorum: not causal"],
    ["causal: not linearizable", "causal: not regular", "causal: not causal"],
    ["eventual: not linearizable", "eventual: not regular", "eventual: not causal"],
];

impl SimWorkload for StoreSimulation {
    fn run(&self, seed: u64) -> SeedOutcome {
        let level = self.level.unwrap_or(SimulatedLevel::value_variants()[(seed % 3) as usize]);
        let resolution = match self.conflicts.unwrap_or(ConflictsName::value_variants()[(seed % 2) as usize])
        {
            ConflictsName::Siblings => Resolution::Siblings,
            ConflictsName::LastWriterWins => Resolution::LastWriterWins,
        };
        let played = catch_unwind(AssertUnwindSafe(|| match level {
            SimulatedLevel::Quorum => self.run_ring(seed, QuorumLevel::Quorum, resolution),
            SimulatedLevel::Causal => self.run_causal(seed, resolution),
            SimulatedLevel::Eventual => self.run_ring(seed, QuorumLevel::Eventual, resolution),
        }));
        let Ok((mut outcome, history)) = played else {
            return SeedOutcome {
                failure: Some(SeedFailure::new(seed, "a panic")),
                ..SeedOutcome::default()
            };
        };
        let broken = [
            // Siblings are never linearizable, and so prove nothing.
            resolution == Resolution::LastWriterWins && is_linearizable(&history) == Some(false),
            Consistency::Regular.check(resolution, &history).is_err(),
            Consistency::Causal.check(resolution, &history).is_err(),
        ];
        let counters = WEAKNESSES[level as usize].into_iter().zip(broken);
        outcome.counters.extend(counters.filter(|(_, is_broken)| *is_broken).map(|(name, _)| (name, 1)));
        outcome
    }

    fn arguments(&self) -> String {
        let (level, conflicts) = (option("level", self.level), option("conflicts", self.conflicts));
        let nodes = self.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
        format!("--profile {}{level}{conflicts}{nodes} --seconds {}", self.profile, self.seconds)
    }
}

impl StoreSimulation {
    fn run_ring(&self, seed: u64, level: QuorumLevel, resolution: Resolution) -> (SeedOutcome, StoreHistory) {
        let conflicts =
            if resolution == Resolution::Siblings { Conflicts::Siblings } else { Conflicts::LastWriterWins };
        let mut options = QuorumRunOptions::new(level, conflicts);
        (options.nodes, options.profile) = (self.nodes, self.profile.into());
        options.duration = Duration::from_secs(self.seconds);
        let run = quorum::run(seed, &options);
        let outcome = SeedOutcome {
            hashes: vec![run.hash],
            simulated: run.simulated,
            events: run.events,
            commands: run.commands,
            faults: run.faults,
            counters: run.reached,
            failure: run.violation.map(|violation| SeedFailure::of_violation(seed, &violation, &[])),
        };
        (outcome, run.history)
    }

    fn run_causal(&self, seed: u64, resolution: Resolution) -> (SeedOutcome, StoreHistory) {
        let mut options = CausalOptions::default();
        (options.nodes, options.profile, options.resolution) = (self.nodes, self.profile.into(), resolution);
        options.duration = Duration::from_secs(self.seconds);
        let run = causal::run(seed, &options);
        let outcome = SeedOutcome {
            hashes: vec![run.hash],
            simulated: run.simulated,
            events: run.events,
            commands: run.commands,
            faults: run.faults,
            counters: run.reached,
            failure: run.failure.map(|violation| SeedFailure::of_violation(seed, &violation, &[])),
        };
        (outcome, run.history)
    }
}

fn option(name: &str, value: Option<impl ValueEnum>) -> String {
    let value = value.and_then(|value| value.to_possible_value());
    value.map(|value| format!(" --{name} {}", value.get_name())).unwrap_or_default()
}
