//! The interface between a simulated workload and the runner.

use clap::{ArgMatches, Args, Command};
use serde_json::Value;
use synod::protocols::sim::Report;

use super::outcome::{SeedFailure, SeedOutcome, report_json};
use crate::failure::Failure;

/// A simulation with its options. It is a function of the seed.
pub(crate) trait SimWorkload: Sync {
    /// Sets up a cluster, runs clients under faults, and checks the result.
    fn run(&self, seed: u64) -> SeedOutcome;

    /// The options that repeat a run, without `--seeds`. Spaces separate them.
    fn arguments(&self) -> String;

    /// The paths that a long sweep should take. The report lists those that it missed.
    fn rare_paths(&self) -> &'static [&'static str] {
        &[]
    }

    /// The sum of all seeds, for people.
    fn text(&self, report: &Report) -> String {
        report.to_string()
    }

    /// The same as a JSON object.
    fn json(&self, report: &Report) -> Value {
        report_json(report)
    }

    /// Adds a smaller run that fails in the same way.
    fn shrink(&self, failure: SeedFailure) -> SeedFailure {
        failure
    }

    /// Shrinks one seed instead of a sweep, if the options ask for that.
    fn shrink_only(&self) -> Option<Result<SeedFailure, Failure>> {
        None
    }
}

type CreateSimulation = dyn Fn(&ArgMatches) -> Result<Box<dyn SimWorkload>, clap::Error>;

/// The simulated part of a row in the table of workloads.
pub(crate) struct SimEntry {
    pub(super) default_seeds: &'static str,
    /// Adds the description and the workload's own options.
    pub(super) add_options: Box<dyn Fn(Command) -> Command>,
    pub(super) create: Box<CreateSimulation>,
}

impl SimEntry {
    /// A workload whose fields are its options, and whose documentation is its help.
    pub(crate) fn of<W: Args + SimWorkload + 'static>(default_seeds: &'static str) -> Self {
        Self {
            default_seeds,
            add_options: Box::new(W::augment_args),
            create: Box::new(|arguments| Ok(Box::new(W::from_arg_matches(arguments)?))),
        }
    }
}

/// The command that repeats one seed.
pub(crate) fn replay_command(workload: &str, seed: u64, arguments: &str) -> String {
    format!("synod sim {workload} --seeds {seed} {arguments}").trim_end().to_owned()
}
