//! The command line of an application: one node, a cluster for development, or an operator's command.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::app::App;
use crate::cli::backup::BackupCommand;
use crate::cli::connection::{Connection, GroupOption};
use crate::cli::exit::finish;
use crate::cli::failure::Failure;
use crate::cli::output::Form;
use crate::cli::recover::RecoverCommand;
use crate::cli::restore::RestoreCommand;
use crate::development::DevelopmentOptions;
use crate::process::{NodeOptions, run_node};

/// Runs one node with --config. Without it, runs a cluster on this machine for development.
#[derive(Parser, Debug)]
#[command(version = concat!("on synod ", env!("CARGO_PKG_VERSION")), args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    offline: Option<Offline>,
    /// Configuration file of the node, in TOML.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["nodes", "port", "dir"])]
    config: Option<PathBuf>,
    #[command(flatten)]
    node: NodeOptions,
    #[command(flatten)]
    development: DevelopmentOptions,
    /// Print JSON, for programs.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand, Debug)]
enum Offline {
    Backup(BackupCommand),
    Restore(RestoreCommand),
    /// Makes one surviving node the only voter, after most voters were lost for good.
    ///
    /// Stop the node first, and copy its directory if you may want to go back. The command shows what the node has and what may be
    /// lost, and asks before it changes anything. For --shards, use the command `synod`.
    Recover {
        #[command(flatten)]
        options: RecoverCommand,
        #[command(flatten)]
        connection: Connection,
    },
}

impl App {
    /// Does what the command line asks for, and returns the exit code for `main`.
    ///
    /// With `--config FILE` the process is one node. Without it, the program starts itself several times for development.
    #[must_use = "return it from main"]
    pub fn run(self) -> ExitCode {
        let name = self.name;
        let parsed = Arguments::command().name(name).try_get_matches();
        let parsed = parsed.and_then(|matches| Arguments::from_arg_matches(&matches));
        finish(name, parsed.map(|arguments| arguments.run(self)))
    }
}

impl Arguments {
    fn run(self, app: App) -> Result<(), Failure> {
        if let Some(mistake) = app.mistake {
            return Err(Failure::new(mistake));
        }
        let form = if self.json { Form::Programs } else { Form::People };
        let mut sections = app.sections();
        sections.extend(crate::process::sections().into_iter().filter(|it| !app.sections().contains(it)));
        match (self.offline, self.config) {
            (Some(Offline::Backup(backup)), _) => backup.skipping(sections).run(form),
            (Some(Offline::Restore(restore)), _) => restore.skipping(sections).run(form),
            (Some(Offline::Recover { options, connection }), _) => {
                options.skipping(sections).run_with(form, |_| {
                    let nodes = connection.options(&GroupOption::default());
                    Err(Failure::new(format!(
                        "only `synod` recovers shards: run `synod recover --shards{nodes}`"
                    )))
                })
            }
            (None, Some(config)) => run_node(app, config, self.node),
            (None, None) => self.development.run(app, &self.node, form),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_development_and_of_production_exclude_each_other() {
        Arguments::command().debug_assert();
        let accepts = |line: &str| Arguments::try_parse_from(line.split(' ')).is_ok();
        for line in ["a", "a --nodes 1 --set app.x=1", "a --config f --set a=b", "a backup f --check --json"]
        {
            assert!(accepts(line), "{line}");
        }
        assert!(accepts("a recover --shards --addr 127.0.0.1:1"));
        for line in ["a --config f --port 1", "a --nodes 0", "a --nodes 1 backup f"] {
            assert!(!accepts(line), "{line}");
        }
    }
}
