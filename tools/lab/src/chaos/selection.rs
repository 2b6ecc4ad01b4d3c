//! The options of `synod chaos` that select a workload.

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, Id};

use super::workload::{ChaosEntry, ChaosWorkload};
use crate::failure::Failure;

/// The exit code for wrong arguments.
const USAGE: u8 = 64;

/// The workload of a run.
pub(crate) struct Selection {
    pub(super) name: &'static str,
    pub(super) workload: Box<dyn ChaosWorkload>,
}

impl Selection {
    /// The arguments that give `synod node` the workload's set-up.
    pub(super) fn node_arguments(&self) -> Vec<String> {
        let settings = self.workload.node_settings().into_iter().map(|setting| format!("--set={setting}"));
        settings.chain(["--chaos-workload", self.name].map(str::to_owned)).collect()
    }
}

/// Adds `--workload`, its aliases and the options of each workload. The first workload is the default.
pub(crate) fn add_workloads(chaos: Command, entries: &[(&'static str, &ChaosEntry)]) -> Command {
    let values = entries.iter().map(|(name, entry)| PossibleValue::new(name).help(entry.about));
    let workload = Arg::new("workload")
        .long("workload")
        .value_name("NAME")
        .help("The service that clients use")
        .value_parser(PossibleValuesParser::new(values))
        .default_value(entries[0].0);
    let aliases = entries.iter().filter(|(_, entry)| entry.has_alias).map(|(name, _)| {
        let others = entries.iter().filter(|(other, _)| other != name);
        let conflicts = others.flat_map(|(other, entry)| {
            let options = entry.options.iter().map(|option| option.get_id().clone());
            options.chain(entry.has_alias.then(|| Id::from(other)))
        });
        let alias = Arg::new(name).long(name).action(ArgAction::SetTrue);
        alias
            .help(format!("The same as `--workload {name}`"))
            .conflicts_with("workload")
            .conflicts_with_all(conflicts)
    });
    chaos.arg(workload).args(entries.iter().flat_map(|(_, entry)| &entry.options)).args(aliases)
}

/// The workload that the arguments of `chaos` name.
///
/// # Errors
/// When they have an option of another workload, or too few nodes.
pub(crate) fn choose(
    chaos: &ArgMatches,
    entries: &[(&'static str, &ChaosEntry)],
) -> Result<Selection, Failure> {
    let by_alias = entries.iter().find(|(name, entry)| entry.has_alias && chaos.get_flag(name));
    let named = chaos.get_one::<String>("workload").expect("the option has a default");
    let found = by_alias.or_else(|| entries.iter().find(|(name, _)| name == named));
    let &(name, entry) = found.expect("the option takes only these names");
    let typed = if by_alias.is_some() { format!("--{name}") } else { format!("--workload {name}") };
    let refuse = |sentence| Err(Failure::new(sentence).with_code(USAGE));

    let others = entries.iter().filter(|(other, _)| *other != name);
    let mut foreign = others.flat_map(|(_, entry)| &entry.options).map(|option| option.get_id().as_str());
    if let Some(option) = foreign.find(|id| chaos.value_source(id) == Some(ValueSource::CommandLine)) {
        return refuse(format!("--{option} cannot be used with {typed}"));
    }
    let nodes = *chaos.get_one::<u16>("nodes").expect("the option has a default");
    if let Some((min, reason)) = entry.nodes_min.filter(|(min, _)| nodes < *min) {
        return refuse(format!("{typed} needs --nodes {min} or more: {reason}"));
    }
    Ok(Selection { name, workload: (entry.create)(chaos) })
}
