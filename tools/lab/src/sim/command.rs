//! The subcommands of `synod sim`: one for each simulated workload, with the options of the runner.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::runner::{SimRunner, SweepOptions};
use super::seeds::Seeds;
use super::workload::SimEntry;
use crate::failure::Failure;

/// Adds each workload to the command `sim`.
pub(crate) fn add_workloads(sim: Command, entries: &[(&'static str, &SimEntry)]) -> Command {
    let subcommands = entries.iter().map(|(name, entry)| {
        let seeds = Arg::new("seeds")
            .long("seeds")
            .value_name("SEEDS")
            .help("Seeds: one, or a range `A..B` without B")
            .value_parser(value_parser!(Seeds))
            .default_value(entry.default_seeds);
        SweepOptions::augment_args((entry.add_options)(Command::new(name).arg(seeds)))
    });
    sim.subcommand_required(true).arg_required_else_help(true).subcommands(subcommands)
}

/// The runner of the workload that the arguments of `sim` name.
///
/// # Errors
/// When they name none of `entries`.
pub(crate) fn choose(sim: &ArgMatches, entries: &[(&'static str, &SimEntry)]) -> Result<SimRunner, Failure> {
    let chosen = entries.iter().find_map(|(name, entry)| Some((*name, entry, sim.subcommand_matches(name)?)));
    let (name, entry, arguments) = chosen.ok_or_else(|| Failure::new("no workload was named"))?;
    Ok(SimRunner {
        name,
        workload: (entry.create)(arguments).map_err(Failure::of)?,
        seeds: arguments.get_one::<Seeds>("seeds").expect("the option has a default").0.clone(),
        options: SweepOptions::from_arg_matches(arguments).map_err(Failure::of)?,
    })
}
