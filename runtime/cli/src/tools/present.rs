//! The tools in a build that has them.

use clap::ArgMatches;
use synod_app::App;
pub(super) use synod_tools::add_commands;

use crate::failure::Failure;
use crate::output::Form;

/// The last line of `synod --help`.
pub(crate) const HELP: &str = "The commands from `sim` on are for developers. They need no cluster.";

pub(super) fn run(matches: &ArgMatches, form: Form) -> Result<(), Failure> {
    synod_tools::run(matches, form)
}

/// Adds to a node the set-up of a workload of `synod chaos`.
pub(crate) fn host(workload: &str, app: App) -> Result<App, Failure> {
    synod_tools::Workloads::builtin().host(workload, app)
}
