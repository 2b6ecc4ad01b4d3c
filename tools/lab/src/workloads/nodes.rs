//! The workload `nodes`: the replicated map on whole nodes, in simulation. `synod::sim::study` has its clients, faults and checker.

use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use synod::protocols::sim::{Commands, FaultKind, Report};
use synod::sim::Medium;
use synod::sim::study::{Options, study};

use super::workload::Workload;
use crate::sim::{SeedFailure, SeedOutcome, SimEntry, SimWorkload, fault_counts};

/// The counters of a seed.
const PACKETS: &str = "packets";
const LIES: &str = "lies";

pub(super) fn workload() -> Workload {
    Workload::new("nodes").with_sim(SimEntry::of::<NodeSimulation>("0..20"))
}

/// Simulates whole nodes with actors, links, logs and a replicated map.
#[derive(Args, Debug)]
struct NodeSimulation {
    /// Number of nodes of each cluster, 1 to 9.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Links between nodes: in memory, or QUIC and TLS over simulated datagrams.
    #[arg(long, default_value = "memory")]
    network: NetworkName,
    /// Simulated seconds during which faults strike.
    #[arg(long, value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
}

/// The value of `--network`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum NetworkName {
    Memory,
    Quic,
}

impl NetworkName {
    pub(crate) const fn medium(self) -> Medium {
        match self {
            Self::Memory => Medium::Memory,
            Self::Quic => Medium::Quic,
        }
    }
}

impl SimWorkload for NodeSimulation {
    fn run(&self, seed: u64) -> SeedOutcome {
        let nodes = usize::try_from(self.nodes).expect("at most nine");
        let (medium, duration) = (self.network.medium(), Duration::from_secs(self.seconds));
        let run = study(seed, &Options { nodes, duration, medium, ..Options::default() });
        SeedOutcome {
            hashes: vec![run.events.hash, run.packets.hash],
            simulated: run.simulated,
            events: run.events.count,
            commands: Commands { ok: run.ok, refused: run.refused, unknown: run.unknown },
            faults: run.faults,
            counters: [(PACKETS, run.packets.count), (LIES, run.lies)].into(),
            failure: run.failure.map(|reason| SeedFailure::new(seed, &reason)),
        }
    }

    fn arguments(&self) -> String {
        let network = self.network.to_possible_value().expect("every network has a name");
        format!("--network {} --nodes {} --seconds {}", network.get_name(), self.nodes, self.seconds)
    }

    fn text(&self, report: &Report) -> String {
        let mut text = format!(
            "{} seeds, {:.1} simulated minutes in {:.1} s: {:.0} times real time, {} events, {} packets\n",
            report.seeds,
            report.simulated.as_secs_f64() / 60.0,
            report.wall.as_secs_f64(),
            report.speed(),
            report.events,
            report.reached[PACKETS]
        );
        let Commands { ok, refused, unknown } = report.commands;
        text.push_str(&format!("requests: {ok} ok, {refused} refused, {unknown} unknown\n"));
        text.push_str(&format!("{:<20}{:>12}{:>12}\n", "fault", "requested", "injected"));
        for kind in requested_faults(report) {
            let count = report.faults.count(kind);
            text.push_str(&format!("{:<20}{:>12}{:>12}\n", kind.name(), count.requested, count.injected));
        }
        text.push_str(&format!("frames of a member that lies: {}\n", report.reached[LIES]));
        text
    }

    fn json(&self, report: &Report) -> Value {
        let Commands { ok, refused, unknown } = report.commands;
        json!({
            "seeds": report.seeds,
            "simulated_seconds": report.simulated.as_secs_f64(),
            "wall_seconds": report.wall.as_secs_f64(),
            "times_real_time": report.speed(),
            "events": report.events,
            "packets": report.reached[PACKETS],
            "requests": {"ok": ok, "refused": refused, "unknown": unknown},
            "faults": fault_counts(report, requested_faults(report)),
            "frames_of_liars": report.reached[LIES],
        })
    }
}

fn requested_faults(report: &Report) -> impl Iterator<Item = FaultKind> {
    FaultKind::ALL.into_iter().filter(|&kind| report.faults.count(kind).requested > 0)
}
