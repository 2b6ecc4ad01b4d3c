//! The table of experiments, and their common options.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::capacity::CapacityCommand;
use super::{balance, cap, detector, election, partition, paxos, quorum, split_vote};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// Repeats published experiments on elections, failure detection and load balancing, and estimates capacity.
///
/// The experiments run in virtual time. The output compares each result with the published one.
///
/// Exits with 1 if a result is outside its tolerance.
#[derive(Args, Debug)]
pub(crate) struct LabCommand {
    #[command(subcommand)]
    experiment: Experiment,
}

#[derive(Subcommand, Debug)]
enum Experiment {
    /// Measures how often votes split, and how long elections take (Ongaro, dissertation, chapter 9).
    SplitVote {
        /// Number of elections in each cell of the table.
        #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Measures how long the replacement of a crashed leader takes (Raft, Figure 16).
    Election {
        /// Number of crashes in each row of the table.
        #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Measures how long a group stops when some links fail, or its leader is isolated (Omni-Paxos, EuroSys 2023).
    Partition {
        /// Number of failures in each row of the table.
        #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Measures how long writers pause while a node is cut off, with a leader and with registers.
    Paxos {
        /// Number of clusters.
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Shows that f liars cannot make 3f + 1 members disagree, but 3f (Pease, Shostak and Lamport, 1980).
    Byzantine {
        /// Number of runs in each row of the table.
        #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Delays messages so that deterministic Paxos cannot decide, until delays are bounded (Fischer, Lynch and Paterson, 1985).
    Flp {
        /// Number of runs in each row of the table.
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=10_000))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Counts false reports of failures by slow nodes (Lifeguard, DSN 2018).
    Detector {
        /// Number of clusters in each row of the table.
        #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Splits five nodes under a store of each level, and shows which side answers and which guarantees hold.
    Cap {
        /// Number of clusters.
        #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=10_000))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Measures latency, stale reads and availability of a store for each W and R (PBS, VLDB 2012).
    Quorum {
        /// Number of writes in each row of the table.
        #[arg(long, value_name = "N", default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
        trials: u64,
        #[command(flatten)]
        common: LabOptions,
    },
    /// Compares balancers while one backend is slow (Linkerd, 2016), and retries with and without limits.
    Balance {
        /// Number of runs of each balancer.
        #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=10_000))]
        trials: u64,
        /// Draw the retry storm in this SVG file.
        #[arg(long, value_name = "FILE")]
        storm_svg: Option<PathBuf>,
        #[command(flatten)]
        common: LabOptions,
    },
    Capacity(CapacityCommand),
}

#[derive(Args, Debug)]
struct LabOptions {
    /// Random seed.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Draw the results in this SVG file.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

impl LabCommand {
    /// Does it.
    ///
    /// # Errors
    /// When a number is outside of its tolerance, or the drawing cannot be written.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (finding, common) = match self.experiment {
            Experiment::SplitVote { trials, common } => (split_vote::run(trials, common.seed), common),
            Experiment::Election { trials, common } => (election::run(trials, common.seed), common),
            Experiment::Partition { trials, common } => (partition::run(trials, common.seed), common),
            Experiment::Paxos { trials, common } => (paxos::run(trials, common.seed), common),
            Experiment::Byzantine { trials, common } => (super::byzantine::run(trials, common.seed), common),
            Experiment::Flp { trials, common } => (super::flp::run(trials, common.seed), common),
            Experiment::Detector { trials, common } => (detector::run(trials, common.seed), common),
            Experiment::Cap { trials, common } => (cap::run(trials, common.seed), common),
            Experiment::Quorum { trials, common } => (quorum::run(trials, common.seed), common),
            Experiment::Balance { trials, storm_svg, common } => {
                let (finding, storm) = balance::run(trials, common.seed);
                save(storm_svg, &storm)?;
                (finding, common)
            }
            Experiment::Capacity(capacity) => return capacity.run(form),
        };
        save(common.svg, &finding.svg)?;
        match form {
            Form::People => print(&finding.text)?,
            Form::Programs => print_json(&finding.json)?,
        }
        if finding.misses.is_empty() {
            return Ok(());
        }
        Err(Failure::new(format!("outside of the tolerance: {}", finding.misses.join("; "))))
    }
}

/// Writes a drawing, if a file was given for it.
fn save(file: Option<PathBuf>, svg: &str) -> Result<(), Failure> {
    let Some(file) = file else { return Ok(()) };
    std::fs::write(&file, svg).map_err(|error| Failure::at(&file, "write it", error))
}
