//! The table of commands: one file for each, one line here.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, Parser, Subcommand};
use synod_commands::migrate::MigrateCommand;
use synod_proxy::internal::mesh_commands::{SidecarOptions, run_sidecar};

use crate::actors::ActorsCommand;
use crate::backup::BackupCommand;
use crate::bft::BftCommand;
use crate::ca::CaCommand;
use crate::config::ConfigCommand;
use crate::demo::DemoCommand;
use crate::entities::EntitiesCommand;
use crate::failure::Failure;
use crate::group::GroupCommand;
use crate::kv::KvCommand;
use crate::machine::MachineCommand;
use crate::member::MemberCommand;
use crate::mesh::MeshCommand;
use crate::node::{NodeCommand, sections};
use crate::nodes::NodesCommand;
use crate::output::Form;
use crate::proxy::ProxyCommand;
use crate::recovery::RecoverCommand;
use crate::register::RegisterCommand;
use crate::repair::RepairCommand;
use crate::restore::RestoreCommand;
use crate::service::ServiceCommand;
use crate::shards::ShardsCommand;
use crate::snapshot::SnapshotCommand;
use crate::status::StatusCommand;
use crate::store::StoreCommand;
use crate::token::TokenCommand;
use crate::tools::{self, ToolCommand};
use crate::top::TopCommand;
use crate::topology::TopologyCommand;
use crate::upgrade::UpgradeCommand;
use crate::workflows::WorkflowsCommand;
use crate::writes::WritesCommand;

/// What a new user tries first.
const EXAMPLES: &str = "\
Examples:
  synod demo                              start three nodes on this machine
  synod kv put greeting hello             write a key, at 127.0.0.1:8080
  synod node --config node.toml           run one node of a cluster
  synod status --addr 10.0.0.1:8080       show the nodes of that cluster";

/// Run, operate and test clusters of synod nodes.
#[derive(Parser, Debug)]
#[command(name = "synod", version, after_help = format!("{EXAMPLES}\n\n{}", tools::HELP))]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Print JSON, for programs.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand, Debug)]
enum Command {
    Demo(DemoCommand),
    Node(NodeCommand),
    Nodes(NodesCommand),
    Actors(ActorsCommand),
    Shards(ShardsCommand),
    Entities(EntitiesCommand),
    Workflows(WorkflowsCommand),
    Service(ServiceCommand),
    Status(StatusCommand),
    Top(TopCommand),
    Topology(TopologyCommand),
    Kv(KvCommand),
    Register(RegisterCommand),
    Machine(MachineCommand),
    Store(StoreCommand),
    Config(ConfigCommand),
    Proxy(ProxyCommand),
    Mesh(MeshCommand),
    Sidecar(SidecarOptions),
    Member(MemberCommand),
    Group(GroupCommand),
    Bft(BftCommand),
    Ca(CaCommand),
    Token(TokenCommand),
    Snapshot(SnapshotCommand),
    Backup(BackupCommand),
    Restore(RestoreCommand),
    Recover(RecoverCommand),
    Repair(RepairCommand),
    Upgrade(UpgradeCommand),
    Migrate(MigrateCommand),
    Writes(WritesCommand),
    #[command(flatten)]
    Tool(ToolCommand),
}

/// Reads the arguments, of which the first is the program's name.
///
/// # Errors
/// What is wrong with them, or the help or version that they ask for.
pub(crate) fn parse(arguments: Vec<OsString>) -> Result<Cli, clap::Error> {
    let error = match Cli::try_parse_from(&arguments) {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    let help = arguments.iter().position(|argument| argument == "--help" || argument == "-h");
    let Some(help) = help.filter(|_| error.kind() == ErrorKind::DisplayHelp) else { return Err(error) };
    if !lacks_a_value(&arguments[..help]) {
        return Err(error);
    }
    // A script that writes a value it did not choose must not take a page of help for success.
    let word = arguments[help].to_string_lossy();
    let words = format!(
        "{word} stands where the value is expected: write `-- {word}` if it is the value, or ask for help before the key"
    );
    Err(Cli::command().error(ErrorKind::InvalidValue, words))
}

/// Whether the arguments are whole but for the value that a key gets.
fn lacks_a_value(arguments: &[OsString]) -> bool {
    let Err(error) = Cli::try_parse_from(arguments) else { return false };
    let missing = error.get(ContextKind::InvalidArg);
    matches!(missing, Some(ContextValue::Strings(missing)) if missing[..] == ["<VALUE>"])
}

impl Cli {
    /// Does what was asked.
    ///
    /// # Errors
    /// One sentence for people.
    pub(crate) fn run(self) -> Result<(), Failure> {
        let form = if self.json { Form::Programs } else { Form::People };
        match self.command {
            Command::Demo(demo) => demo.run(form),
            Command::Node(node) => node.run(),
            Command::Nodes(nodes) => nodes.run(form),
            Command::Actors(actors) => actors.run(form),
            Command::Shards(shards) => shards.run(form),
            Command::Entities(entities) => entities.run(form),
            Command::Workflows(workflows) => workflows.run(form),
            Command::Service(service) => service.run(form),
            Command::Status(status) => status.run(form),
            Command::Top(top) => top.run(form),
            Command::Topology(topology) => topology.run(form),
            Command::Kv(kv) => kv.run(form),
            Command::Register(register) => register.run(form),
            Command::Machine(machine) => machine.run(form),
            Command::Store(store) => store.run(form),
            Command::Config(config) => config.run(form),
            Command::Proxy(proxy) => proxy.run(form),
            Command::Mesh(mesh) => mesh.run(form),
            Command::Sidecar(options) => run_sidecar(options),
            Command::Member(member) => member.run(form),
            Command::Group(group) => group.run(form),
            Command::Bft(bft) => bft.run(form),
            Command::Ca(ca) => ca.run(form),
            Command::Token(token) => token.run(form),
            Command::Repair(repair) => repair.run(form),
            Command::Upgrade(upgrade) => upgrade.run(form),
            Command::Migrate(migrate) => migrate.run(&sections(), form),
            Command::Writes(writes) => writes.run(form),
            Command::Snapshot(snapshot) => snapshot.run(form),
            Command::Backup(backup) => backup.skipping(sections()).run(form),
            Command::Restore(restore) => restore.skipping(sections()).run(form),
            Command::Recover(recover) => recover.skipping(sections()).run(form),
            Command::Tool(tool) => tool.run(form),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &[&str]) -> Result<String, ErrorKind> {
        let arguments = ["synod"].iter().chain(line).map(OsString::from).collect();
        parse(arguments).map(|cli| format!("{cli:?}")).map_err(|error| error.kind())
    }

    #[test]
    fn a_value_may_look_like_an_option() {
        for value in ["-5", "-x", "-hello", "-", "--not-an-option", "-----BEGIN CERTIFICATE-----\nAA"] {
            let cli = parsed(&["kv", "put", "key", value]).expect(value);
            assert!(cli.contains(&format!("value: {value:?}")), "{cli}");
        }
        for value in ["--help", "-h", "--json"] {
            let cli = parsed(&["kv", "put", "key", "--", value]).expect(value);
            assert!(cli.contains(&format!("value: {value:?}")), "{cli}");
        }
        for action in ["get", "delete", "range", "watch"] {
            assert!(parsed(&["kv", action, "-5"]).is_ok(), "{action}");
            assert!(parsed(&["kv", action, "--jsn"]).is_err(), "{action}");
        }
        let cli = parsed(&["kv", "put", "key", "--ttl", "5", "-1", "--expect", "-2"]).unwrap();
        assert!(cli.contains("ttl: Some(5s)") && cli.contains("expect: Some(\"-2\")"), "{cli}");
    }

    #[test]
    fn help_is_a_success_only_where_it_can_be_nothing_else() {
        for asked in [&["--help"][..], &["kv", "put", "--help"], &["kv", "get", "key", "-h"]] {
            assert_eq!(parsed(asked), Err(ErrorKind::DisplayHelp), "{asked:?}");
        }
        for value in ["--help", "-h"] {
            assert_eq!(parsed(&["kv", "put", "key", value]), Err(ErrorKind::InvalidValue));
            assert_eq!(parsed(&["kv", "put", "key", "value", value]), Err(ErrorKind::DisplayHelp));
        }
    }

    #[test]
    fn the_table_of_commands_is_sound() {
        Cli::command().debug_assert();
    }
}
