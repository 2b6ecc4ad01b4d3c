//! The command line of an application: one node, a cluster for development, or an operator's command.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::{panic, thread};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use synod_commands::backup::BackupCommand;
use synod_commands::connection::{Connection, GroupOption};
use synod_commands::exit::finish;
use synod_commands::failure::Failure;
use synod_commands::migrate::MigrateCommand;
use synod_commands::output::Form;
use synod_commands::recover::RecoverCommand;
use synod_commands::restore::RestoreCommand;

use crate::app::App;
use crate::backup_check::BackupCheck;
use crate::data_commands::{ExportCommand, ImportCommand, PatchCommand};
use crate::deployment::DeployCommand;
use crate::development::DevelopmentOptions;
use crate::microservice::Microservice;
use crate::process::{NodeOptions, STACK_BYTES, run_node};
use crate::schema_check::check_cluster;

/// Runs one node with --config. Without it, runs a cluster on this machine for development.
#[derive(Parser, Debug)]
#[command(version = concat!("on synod ", env!("CARGO_PKG_VERSION")), args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    offline: Option<Offline>,
    /// Configuration file of the node, in TOML.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["nodes", "port", "dir", "split"])]
    config: Option<PathBuf>,
    /// The service that this node runs. Default: the whole program.
    #[arg(long, value_name = "NAME", requires = "config", conflicts_with_all = ["nodes", "port", "dir", "split"])]
    service: Option<String>,
    #[command(flatten)]
    node: NodeOptions,
    /// Print JSON, for programs.
    #[arg(long, global = true)]
    json: bool,
    // Its heading also applies to all later fields.
    #[command(flatten)]
    development: DevelopmentOptions,
}

#[derive(Subcommand, Debug)]
enum Offline {
    Deploy(DeployCommand),
    Backup(BackupCommand),
    Restore(RestoreCommand),
    Migrate(MigrateCommand),
    #[command(mut_arg("timeout", |it| it.help("Stop retrying the backup after this many seconds. Default 60")))]
    Export(ExportCommand),
    #[command(mut_arg("timeout", |it| it.help("Stop retrying a batch after this many seconds. Default 60")))]
    Import(ImportCommand),
    #[command(mut_arg("timeout", |it| it.help("Maximum time of one attempt, in seconds. Default 20")))]
    Patch(PatchCommand),
    /// Compares this program's stored types with those of a running cluster or a backup, and prints each difference with its class.
    ///
    /// Exits with 1 if the program would refuse, alter or misread stored data. It changes nothing.
    Check {
        /// The service to compare. Default: the whole program.
        #[arg(long, value_name = "NAME")]
        service: Option<String>,
        #[command(flatten)]
        trial: BackupCheck,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes one surviving node the only voter, after most voters were lost for good.
    ///
    /// Stop the node first, and copy its directory if you may want to go back. The command shows what the node has and what may be
    /// lost, and asks before it changes anything. Only the command `synod` recovers shards.
    #[command(mut_arg("shards", |it| it.hide(true)), mut_arg("empty", |it| it.hide(true)))]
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
        self.run_with_services(Vec::new())
    }

    /// As [`run`](App::run), for a program that can also run as several services.
    ///
    /// `--config FILE --service NAME` runs one node of a service. `--split` starts all services for development, with ports in this order.
    #[must_use = "return it from main"]
    pub fn run_with_services(self, services: Vec<Microservice>) -> ExitCode {
        self.run_arguments(std::env::args_os().collect(), services)
    }

    /// Gives a program with its own `main` the commands of [`run`](App::run), such as `check`, `export` and `backup`.
    ///
    /// `arguments` begin with the program's name. If the next one names a command, this runs it to its end, and returns the exit code for
    /// `main`. Otherwise it returns `None`, and does not call `make`. The command runs on a thread of its own, so you can call this in a
    /// tokio runtime.
    ///
    /// ```
    /// # fn app() -> synod_app::App { synod_app::App::new("shop") }
    /// # fn main() -> std::process::ExitCode {
    /// if let Some(code) = synod_app::App::run_command(std::env::args_os(), app) {
    ///     return code;
    /// }
    /// # std::process::ExitCode::SUCCESS
    /// # }
    /// ```
    #[must_use = "return the exit code from main"]
    pub fn run_command(
        arguments: impl IntoIterator<Item = impl Into<OsString>>,
        make: impl FnOnce() -> Self + Send,
    ) -> Option<ExitCode> {
        run_command(arguments.into_iter().map(Into::into).collect(), Box::new(make))
    }

    fn run_arguments(self, arguments: Vec<OsString>, services: Vec<Microservice>) -> ExitCode {
        let (name, is_whole) = (self.name, services.is_empty());
        let command = Arguments::command().name(name);
        let command = command.mut_arg("service", |it| it.hide(is_whole));
        let parsed = command.mut_arg("split", |it| it.hide(is_whole)).try_get_matches_from(arguments);
        let parsed = parsed.and_then(|matches| Arguments::from_arg_matches(&matches));
        finish(name, parsed.map(|arguments| arguments.run(self, services)))
    }
}

impl Arguments {
    fn run(self, app: App, services: Vec<Microservice>) -> Result<(), Failure> {
        let apps: Vec<&App> = services.iter().map(|service| &service.app).chain([&app]).collect();
        if let Some(mistake) = apps.iter().find_map(|app| app.mistake) {
            return Err(Failure::new(mistake));
        }
        if services.iter().map(|service| service.app.name).collect::<BTreeSet<_>>().len() < services.len() {
            return Err(Failure::new("App::run_with_services: two services have the same name"));
        }
        let form = if self.json { Form::Programs } else { Form::People };
        let sections = apps.iter().flat_map(|app| app.sections()).chain(crate::process::sections());
        let sections = Vec::from_iter(sections.collect::<BTreeSet<_>>());
        let machines: Vec<_> = apps.iter().map(|app| &app.program.machines).collect();
        match (self.offline, self.config) {
            (Some(Offline::Deploy(command)), _) => {
                let program = app.name;
                let service = match &command.service {
                    Some(name) => microservice_named(services, name)?,
                    None => Microservice::new(app),
                };
                command.run(program, &service, form)
            }
            (Some(Offline::Backup(backup)), _) => {
                backup.skipping(sections).run_with_machines(&machines, form)
            }
            (Some(Offline::Restore(restore)), _) => {
                restore.skipping(sections).run_with_machines(&machines, form)
            }
            (Some(Offline::Migrate(command)), _) => command.run(&sections, form),
            (Some(Offline::Check { service, trial, connection }), _) => {
                let app = service.map_or(Ok(app), |name| service_named(services, &name))?;
                match &trial.backup {
                    Some(place) => trial.run(&app, place, &sections, form),
                    None => check_cluster(&app, &connection, form),
                }
            }
            (Some(Offline::Export(command)), _) => {
                let app = command.service.as_ref().map_or(Ok(app), |name| service_named(services, name))?;
                command.run(&app, form)
            }
            (Some(Offline::Import(command)), _) => {
                let app = command.service.as_ref().map_or(Ok(app), |name| service_named(services, name))?;
                command.run(&app, form)
            }
            (Some(Offline::Patch(command)), _) => {
                let app = command.service.as_ref().map_or(Ok(app), |name| service_named(services, name))?;
                command.run(&app, form)
            }
            (Some(Offline::Recover { options, connection }), _) => {
                options.skipping(sections).run_with(form, |_| {
                    let nodes = connection.options(&GroupOption::default());
                    Err(Failure::new(format!(
                        "only `synod` recovers shards: run `synod recover --shards{nodes}`"
                    )))
                })
            }
            (None, Some(config)) => match self.service {
                Some(name) => run_node(service_named(services, &name)?, config, self.node),
                None => run_node(app, config, self.node),
            },
            (None, None) => self.development.run(app, services, &self.node, sections, form),
        }
    }
}

fn run_command(arguments: Vec<OsString>, make: Box<dyn FnOnce() -> App + Send + '_>) -> Option<ExitCode> {
    if !Offline::has_subcommand(arguments.get(1)?.to_str()?) {
        return None;
    }
    // Commands start runtimes of their own, which tokio forbids on a thread of another one.
    let builder = thread::Builder::new().name("synod-command".to_owned()).stack_size(STACK_BYTES);
    Some(thread::scope(|scope| {
        match builder.spawn_scoped(scope, || make().run_arguments(arguments, Vec::new())) {
            Ok(command) => command.join().unwrap_or_else(|payload| panic::resume_unwind(payload)),
            Err(error) => finish("synod", Ok(Err(Failure::new(format!("cannot run the command: {error}"))))),
        }
    }))
}

fn service_named(services: Vec<Microservice>, name: &str) -> Result<App, Failure> {
    microservice_named(services, name).map(|service| service.app)
}

fn microservice_named(services: Vec<Microservice>, name: &str) -> Result<Microservice, Failure> {
    let names: Vec<&str> = services.iter().map(|service| service.app.name).collect();
    let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let found = services.into_iter().find(|service| service.app.name == name);
    found.ok_or_else(|| {
        Failure::new(format!("--service: there is no service {name:?}; the program has {known}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_of_a_subcommand_has_its_own_timeout_and_no_heading_for_development() {
        for (name, default) in [("export", "Default 60"), ("import", "Default 60"), ("patch", "Default 20")] {
            let help = Arguments::try_parse_from(["a", name, "--help"]).unwrap_err().to_string();
            assert!(help.contains("--json") && !help.contains("Development"), "{help}");
            assert!(help.contains(default) && !help.contains("Default 10"), "{help}");
        }
    }

    #[test]
    fn options_of_development_and_of_production_exclude_each_other() {
        Arguments::command().debug_assert();
        let accepts = |line: &str| Arguments::try_parse_from(line.split(' ')).is_ok();
        for line in ["a", "a --nodes 1 --set app.x=1", "a --config f --set a=b", "a backup f --check --json"]
        {
            assert!(accepts(line), "{line}");
        }
        assert!(accepts("a check --service s --addr 127.0.0.1:1 --json"));
        assert!(accepts("a check --backup f") && accepts("a check --backup d --newest --config f"));
        assert!(!accepts("a check --backup f --addr 127.0.0.1:1") && !accepts("a check --backup d --newest"));
        assert!(accepts("a --copy-of b --dir d") && !accepts("a --copy-of b --config f"));
        assert!(accepts("a patch k 1 --row c -1 -5 --write v") && accepts("a patch k 1 --row c 1 --remove"));
        assert!(!accepts("a patch k 1") && !accepts("a patch k 1 {} --backup f"));
        let divide = "a restore b --config f --shards 2 --stayed-closed";
        assert!(accepts(divide) && !accepts(&format!("{divide} --newest")));
        assert!(
            accepts("a backup d --at latest f --accept-loss")
                && accepts("a restore d --at latest --config f")
        );
        for rest in [
            "--at latest",
            "f",
            "f --all",
            "f --map",
            "f --list",
            "--accept-loss --map",
            "--at latest f --check",
        ] {
            assert!(!accepts(&format!("a backup d {rest}")), "{rest}");
        }
        assert!(accepts("a recover --shards --addr 127.0.0.1:1"));
        let help =
            Arguments::command().find_subcommand_mut("recover").unwrap().render_long_help().to_string();
        assert!(help.contains("--lost") && !help.contains("--shards"), "{help}");
        assert!(accepts("a --split --port 1") && accepts("a --config f --service s"));
        assert!(
            !accepts("a --split --nodes 1") && !accepts("a --config f --split") && !accepts("a --service s")
        );
        for line in ["a --config f --port 1", "a --nodes 0", "a --nodes 1 backup f"] {
            assert!(!accepts(line), "{line}");
        }
    }
}
