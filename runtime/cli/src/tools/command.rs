//! Adds the tools to the table of commands.

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};

#[cfg(not(feature = "tools"))]
use super::absent::{add_commands, run};
#[cfg(feature = "tools")]
use super::present::{add_commands, run};
use crate::failure::Failure;
use crate::output::Form;

/// The name of a tool, and its arguments.
#[derive(Debug)]
pub(crate) struct ToolCommand(ArgMatches);

impl ToolCommand {
    /// Runs the tool.
    ///
    /// # Errors
    /// As the tool fails, or when this build has no tools.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        run(&self.0, form)
    }
}

impl FromArgMatches for ToolCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(matches);
        Ok(())
    }
}

impl Subcommand for ToolCommand {
    fn augment_subcommands(command: Command) -> Command {
        add_commands(command)
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        add_commands(command)
    }

    fn has_subcommand(name: &str) -> bool {
        add_commands(Command::new("synod")).find_subcommand(name).is_some()
    }
}
