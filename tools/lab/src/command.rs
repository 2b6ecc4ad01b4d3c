//! The table of tools: one module for each, one line here.

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};

use crate::bench::BenchCommand;
use crate::cache::CacheCommand;
use crate::chaos::{self, ChaosCommand};
use crate::check::CheckCommand;
use crate::failure::Failure;
use crate::hash::command::HashCommand;
use crate::lab::LabCommand;
use crate::output::Form;
use crate::scenario::ScenarioCommand;
use crate::sim;
use crate::workloads::Workloads;

#[derive(Subcommand, Debug)]
enum Tool {
    /// Simulates clusters under faults, in virtual time.
    ///
    /// The same seed gives the same run.
    Sim,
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
    let workloads = Workloads::builtin();
    Tool::augment_subcommands(command)
        .mut_subcommand("sim", |command| sim::add_workloads(command, &workloads.sim_entries()))
        .mut_subcommand("chaos", |command| chaos::add_workloads(command, &workloads.chaos_entries()))
}

/// Runs the tool that is the subcommand in `matches`.
///
/// # Errors
/// One sentence, and the exit code that the tool documents.
pub fn run(matches: &ArgMatches, form: Form) -> Result<(), Failure> {
    let (_, arguments) = matches.subcommand().ok_or_else(|| Failure::new("no tool was named"))?;
    let workloads = Workloads::builtin();
    match Tool::from_arg_matches(matches).map_err(Failure::of)? {
        Tool::Sim => sim::choose(arguments, &workloads.sim_entries())?.run(form),
        Tool::Scenario(scenario) => scenario.run(form),
        Tool::Bench(bench) => bench.run(form),
        Tool::Chaos(command) => command.run(&chaos::choose(arguments, &workloads.chaos_entries())?, form),
        Tool::Check(check) => check.run(form),
        Tool::Lab(lab) => lab.run(form),
        Tool::Cache(cache) => cache.run(form),
        Tool::Hash(hash) => hash.run(form),
    }
}
