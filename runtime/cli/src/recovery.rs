//! `synod recover`, and its part for the shards of a cluster that runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use serde::{Deserialize, Serialize};
use synod::services::entities::{LostShard, ShardFate};
use synod_commands::recover::{RecoverCommand as RecoverOptions, ShardOptions, confirm};
use ureq::http::Method;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, note, print, print_json};
use crate::table::{Align, Table};

/// How long the command waits while no further shard gets a host, unless --timeout says otherwise.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

const LOSSES: &str = "\
A shard goes on with what its replica has. Later changes are lost, even acknowledged ones, and nobody can tell how many.
Messages may be lost: those that the lost changes handled, and those that they sent and that had not arrived.
Messages may be doubled: a reminder or message that is handled again repeats its sends, and the first ones may have arrived.
All other replicas of these shards are deleted, also on a lost host that returns. Make sure that the lost hosts do not run.
";

/// Lets a cluster go on after most voters, or most replicas of some shards, were lost for good.
///
/// With --config, makes one surviving node the only voter. Stop the node first, and copy its directory if you may want to go back.
/// With --shards, lets the shards of a running cluster go on from their best replicas.
///
/// The command shows what is left and what may be lost, and asks before it changes anything. Writes that the survivor never
/// received are gone.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  synod recover --config node-3/node.toml
  synod recover --shards --lost node-4,node-5")]
pub(crate) struct RecoverCommand {
    #[command(flatten)]
    options: RecoverOptions,
    #[command(flatten)]
    connection: Connection,
}

/// The answer of `/shards/lost`.
#[derive(Serialize, Deserialize)]
struct LostShards {
    shards: Vec<LostShard>,
}

impl RecoverCommand {
    /// Accepts these sections in a node's file.
    pub(crate) fn skipping(self, sections: Vec<&'static str>) -> Self {
        Self { options: self.options.skipping(sections), ..self }
    }

    /// Does it.
    ///
    /// # Errors
    /// One sentence on why nothing was changed, or which shards are still without a host.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        self.options.run_with(form, |options| recover_shards(&self.connection, options, form))
    }
}

fn recover_shards(connection: &Connection, options: &ShardOptions, form: Form) -> Result<(), Failure> {
    let (client, path) =
        (Client::new(connection)?, || Path::new("/shards/lost").with("nodes", options.lost.join(",")));
    let ask = |request: Request| read::<LostShards>(&client.call(&request, TimeLimit::of(connection))?);
    let mut lost = ask(Request::read(path()))?;
    match form {
        Form::Programs => print_json(&lost)?,
        Form::People if lost.shards.is_empty() => return print("No shard has lost its majority.\n"),
        Form::People => print(lost.table(options))?,
    }
    if lost.count(ShardFate::Recoverable) > 0 || options.empty && lost.count(ShardFate::NoReplica) > 0 {
        if form == Form::People {
            print(format!("\n{LOSSES}"))?;
        }
        if !options.yes {
            confirm("\"recover\"", "recover", form)?;
            if ask(Request::read(path()))?.plan() != lost.plan() {
                return Err(Failure::new(
                    "the shards have changed meanwhile, so nothing was recovered: run this again",
                ));
            }
        }
        lost = ask(Request::change(Method::POST, path().with("empty", options.empty), Vec::new()))?;
    }
    if let Some(floor) = lost.shards.iter().filter_map(|shard| shard.floor).max() {
        note(format!("to restore a backup from before this recovery, give --floor {floor}"));
    }
    let (mut told, mut since) = (0, Instant::now());
    while let left @ 1.. = lost.count(ShardFate::Recovering) {
        if left != told {
            note(format!("shards that are recovering: {left}"));
            (told, since) = (left, Instant::now());
        } else if since.elapsed() > connection.timeout.unwrap_or(TIMEOUT) {
            return Err(Failure::new(format!(
                "{left} shards are still recovering: see the logs of their nodes, and run this again"
            )));
        }
        std::thread::sleep(POLL_INTERVAL);
        lost = ask(Request::read(path()))?;
    }
    match (lost.complaint(), form) {
        (Some(complaint), _) => Err(Failure::new(complaint)),
        (None, Form::People) => {
            print("All shards go on. `synod shards plan` shows how they regain their replicas.\n")
        }
        (None, Form::Programs) => Ok(()),
    }
}

impl LostShards {
    fn plan(&self) -> Vec<(&str, u32, ShardFate, Option<&str>)> {
        self.shards.iter().map(|it| (&*it.pool, it.shard, it.fate, it.node.as_deref())).collect()
    }

    fn count(&self, fate: ShardFate) -> usize {
        self.shards.iter().filter(|shard| shard.fate == fate).count()
    }

    fn table(&self, options: &ShardOptions) -> String {
        let mut table = Table::new(&[
            ("pool", Align::Left),
            ("shard", Align::Right),
            ("replicas (term/last index)", Align::Left),
            ("afterwards", Align::Left),
        ]);
        for LostShard { pool, shard, fate, node, replicas, waiting_for, damaged, .. } in &self.shards {
            let whole = replicas.iter().map(|it| format!("{} {}/{}", it.node, it.term, it.index));
            let replicas: Vec<_> =
                whole.chain(damaged.iter().map(|node| format!("{node} damaged"))).collect();
            let (node, silent) = (node.as_deref().unwrap_or_default(), waiting_for.join(", "));
            let afterwards = match fate {
                ShardFate::Recoverable => format!("goes on from {node}"),
                ShardFate::NoReplica if options.empty => format!("begins EMPTY on {node}"),
                ShardFate::NoReplica => "as it is: no replica is left".to_owned(),
                ShardFate::Recovering => format!("is recovering on {node}"),
                _ if silent.is_empty() => "as it is: no host runs".to_owned(),
                _ => format!("as it is: no answer from {silent}"),
            };
            let replicas = if replicas.is_empty() { "none".to_owned() } else { replicas.join(", ") };
            table.row(vec![pool.clone(), shard.to_string(), replicas, afterwards]);
        }
        table.render()
    }

    /// Which shards are still without a host, and what to do.
    fn complaint(&self) -> Option<String> {
        let mut reasons = BTreeMap::<String, usize>::new();
        for shard in &self.shards {
            let reason = match shard.fate {
                ShardFate::NoReplica => {
                    "have no replica left: bring a disk back, restore a backup, or give their entities up with --empty"
                }
                ShardFate::Waiting if shard.waiting_for.is_empty() => "have no host that runs: start one",
                ShardFate::Waiting => {
                    "wait for nodes that do not answer: start or upgrade those, or stop them and name them in --lost"
                }
                _ => "have changed meanwhile: run this again",
            };
            *reasons.entry(reason.to_owned()).or_default() += 1;
        }
        let reasons: Vec<_> =
            reasons.iter().map(|(reason, count)| format!("{count} shards {reason}")).collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}
