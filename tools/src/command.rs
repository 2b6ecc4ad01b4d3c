//! The table of tools: one module for each, one line here.

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};

use crate::bench::BenchCommand;
use crate::cache::CacheCommand;
use crate::chaos::ChaosCommand;
use crate::check::CheckCommand;
use crate::failure::Failure;
use crate::hash::HashCommand;
use crate::lab::LabCommand;
use crate::output::Form;
use crate::scenario::ScenarioCommand;
use crate::sim::SimCommand;

#[derive(Subcommand, Debug)]
enum Tool {
    Sim(SimCommand),
    Scenario(ScenarioCommand),
    Bench(BenchCommand),
    Chaos(ChaosCommand),
    Check(CheckCommand),
    Lab(LabCommand),
    Cache(CacheCommand),
    Hash(HashCommand),
}

/// Adds each tool as a subcommand.
pub fn add_commands(command: Command) -> Command {
    Tool::augment_subcommands(command)
}

/// Runs the tool that is the subcommand in `matches`.
///
/// # Errors
/// One sentence, and the exit code that the tool documents.
pub fn run(matches: &ArgMatches, form: Form) -> Result<(), Failure> {
    match Tool::from_arg_matches(matches).map_err(Failure::of)? {
        Tool::Sim(sim) => sim.run(form),
        Tool::Scenario(scenario) => scenario.run(form),
        Tool::Bench(bench) => bench.run(form),
        Tool::Chaos(chaos) => chaos.run(form),
        Tool::Check(check) => check.run(form),
        Tool::Lab(lab) => lab.run(form),
        Tool::Cache(cache) => cache.run(form),
        Tool::Hash(hash) => hash.run(form),
    }
}
