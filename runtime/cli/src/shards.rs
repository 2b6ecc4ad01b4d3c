//! `synod shards`: where the cluster's entities are, and what moves.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use synod::services::entities::{FailedSends, PlannedMove, ShardPlan};
use synod_http::internal::{Shard, Shards};
use ureq::http::Method;

use crate::client::Path;
use crate::failure::Failure;
use crate::leader_drain;
use crate::output::{Form, note, print};
use crate::pools::{PoolClient, PoolTarget};
use crate::table::{Align, Table};
use crate::verdict::{ask_findings, conclude};

/// How long a drain is waited for while no shard leaves the node, unless --timeout says otherwise.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Shows which nodes host the entities of the cluster, and moves shards off a node.
///
/// Covers all pools of shards, unless --pool names one.
///
/// Exits with 1 while a shard has no host, or lacks a working replica.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ShardsCommand {
    #[command(subcommand)]
    action: Option<ShardsAction>,
    /// List every shard with its nodes and load.
    #[arg(long)]
    each: bool,
    #[command(flatten)]
    target: PoolTarget,
}

#[derive(Subcommand, Debug)]
enum ShardsAction {
    /// Shows what moves and why, or what would move. Changes nothing.
    Plan {
        /// As if these nodes joined.
        #[arg(long, value_name = "NODE", value_delimiter = ',')]
        add: Vec<String>,
        /// As if these nodes were drained.
        #[arg(long, value_name = "NODE", value_delimiter = ',')]
        drain: Vec<String>,
        #[command(flatten)]
        target: PoolTarget,
    },
    /// Moves all shards off a node, and waits for that. The node stays a member of the cluster.
    Drain {
        /// Name of the node.
        node: String,
        /// Move only the leadership of its shards and other groups. The node keeps its replicas.
        #[arg(long, conflicts_with = "pool")]
        leaders: bool,
        #[command(flatten)]
        target: PoolTarget,
    },
    /// Lets a drained node have shards and lead again.
    Undrain {
        /// Name of the node.
        node: String,
        /// Take back only `drain --leaders`.
        #[arg(long, conflicts_with = "pool")]
        leaders: bool,
        #[command(flatten)]
        target: PoolTarget,
    },
    /// Lists the sends and reminders of entities that keep failing. Exits with 1 if a shard does not answer.
    Sends {
        #[command(flatten)]
        target: PoolTarget,
    },
    /// Drops a send that keeps failing, for good. The entity that sent it is not told.
    DropSend {
        /// Its shard, as `synod entities sends` lists it.
        shard: u32,
        /// Its number.
        number: u64,
        #[command(flatten)]
        target: PoolTarget,
    },
}

/// What one node has to do.
#[derive(Default)]
struct NodeLoad {
    hosts: u64,
    keeps: u64,
    awake: u64,
    entities: u64,
}

impl ShardsCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, that nobody answered in time, or that shards have no host.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let Self { action, each, target } = self;
        match action {
            None => target.for_each(form, |pool| list(pool, if each { self::each } else { table })),
            Some(ShardsAction::Drain { node, leaders: true, target }) => {
                leader_drain::drain(&target.connection, &node, form)
            }
            Some(ShardsAction::Undrain { node, leaders: true, target }) => {
                leader_drain::undrain(&target.connection, &node, form)
            }
            Some(ShardsAction::Drain { node, leaders: false, target }) => {
                target.for_each_with(&[node.as_str()], form, |pool, _| drain(pool, &node))
            }
            Some(ShardsAction::Undrain { node, leaders: false, target }) => {
                if target.pool.is_none() {
                    leader_drain::undrain_if_known(&target.connection, &node)?;
                }
                let undrain = |pool: &PoolClient<'_>, _: &[&str]| {
                    show(pool, &pool.change(Method::DELETE, Path::of_drained(&node))?)
                };
                target.for_each_with(&[node.as_str()], form, undrain)
            }
            Some(ShardsAction::Sends { target }) => target.for_each(form, failed_sends),
            Some(ShardsAction::DropSend { shard, number, target }) => {
                drop_send(&target.only(form)?, shard, number)
            }
            Some(ShardsAction::Plan { add, drain, target }) => {
                let drain: Vec<&str> = drain.iter().map(String::as_str).collect();
                target.for_each_with(&drain, form, |pool, drain| show(pool, &pool.plan(&add, drain)?))
            }
        }
    }
}

fn list(pool: &PoolClient<'_>, render: fn(&[Shard]) -> String) -> Result<(), Failure> {
    let shards: Shards = pool.read(Path::new("/shards"))?;
    match pool.form {
        Form::People => {
            print(render(&shards.shards))?;
            print(moves(&pool.plan(&[], &[])?))?;
        }
        Form::Programs => pool.print_json(&shards)?,
    }
    let mut findings = ask_findings(pool.connection)?.unwrap_or_default();
    findings.retain(|it| it.pool.as_deref() == Some(pool.name.as_deref().unwrap_or("default")));
    conclude(&findings, pool.form)?;
    // Hosts without a cluster report no facts.
    match shards.shards.iter().filter(|shard| shard.host.is_none()).count() {
        0 => Ok(()),
        homeless => Err(Failure::new(format!("{homeless} shards have no host"))),
    }
}

fn drain(pool: &PoolClient<'_>, node: &str) -> Result<(), Failure> {
    let mut plan: ShardPlan = pool.change(Method::PUT, Path::of_drained(node))?;
    let (mut told, mut since) = (String::new(), Instant::now());
    while let Some(left) = plan.nodes.iter().find(|it| it.name == node && it.keeps > 0) {
        if !left.drained {
            return Err(Failure::new(format!("the drain of {node} was taken back")));
        }
        let news = format!("shards left on {node}: {}. {}", left.keeps, waiting(&plan));
        if news != told {
            note(news.trim_end());
            (told, since) = (news, Instant::now());
        } else if since.elapsed() > pool.connection.timeout.unwrap_or(TIMEOUT) {
            return Err(Failure::new(format!(
                "{node} still has shards, and the drain goes on: see `synod shards plan`"
            )));
        }
        std::thread::sleep(Duration::from_secs(1));
        plan = pool.plan(&[], &[])?;
    }
    show(pool, &plan)
}

pub(crate) fn failed_sends(pool: &PoolClient<'_>) -> Result<(), Failure> {
    let failed: FailedSends = pool.read(Path::new("/shards/sends"))?;
    let mut table = columns(&["to", "cause"], &["shard", "number", "attempts"]);
    for send in &failed.sends {
        let numbers = [send.shard.into(), send.number, send.attempts.into()].map(|it: u64| it.to_string());
        table.row(
            [send.entity.escape_debug().to_string(), send.cause.clone()].into_iter().chain(numbers).collect(),
        );
    }
    match pool.form {
        Form::Programs => pool.print_json(&failed)?,
        Form::People if failed.sends.is_empty() => print("No send is known to fail.\n")?,
        Form::People => print(table.render())?,
    }
    match failed.silent.len() {
        0 => Ok(()),
        silent => Err(Failure::new(format!("{silent} shards did not answer, because they have no host"))),
    }
}

pub(crate) fn drop_send(pool: &PoolClient<'_>, shard: u32, number: u64) -> Result<(), Failure> {
    let answer: serde_json::Value = pool.change(Method::DELETE, Path::of_send(shard, number))?;
    match pool.form {
        Form::Programs => pool.print_json(&answer)?,
        Form::People if answer["dropped"] == true => {
            print(format!("Dropped send {number} of shard {shard}.\n"))?
        }
        Form::People => {}
    }
    if answer["dropped"] == true {
        return Ok(());
    }
    Err(Failure::new(format!("shard {shard} has no undelivered send {number}: see `synod entities sends`")))
}

fn show(pool: &PoolClient<'_>, plan: &ShardPlan) -> Result<(), Failure> {
    if pool.form == Form::Programs {
        return pool.print_json(plan);
    }
    let mut table = columns(&["node", "state"], &["keeps", "will keep", "will host"]);
    for node in &plan.nodes {
        let texts = [node.name.as_str(), if node.drained { "drained" } else { "active" }].map(str::to_owned);
        let numbers = [node.keeps, node.will_keep, node.will_host].map(|number| number.to_string());
        table.row(texts.into_iter().chain(numbers).collect());
    }
    print(format!("{}{}", table.render(), moves(plan)))
}

/// One line for all moves with the same nodes and reason.
fn moves(plan: &ShardPlan) -> String {
    if plan.moves.is_empty() {
        return "Nothing moves.\n".to_owned();
    }
    let mut counts = BTreeMap::<[&str; 3], [u32; 2]>::new();
    for PlannedMove { from, to, reason, begun, .. } in &plan.moves {
        let [from, to] = [from, to].map(|node| node.as_deref().unwrap_or("-"));
        counts.entry([from, to, reason.as_str()]).or_default()[usize::from(!begun)] += 1;
    }
    let mut table = columns(&["from", "to", "why"], &["moving", "waiting"]);
    for (texts, numbers) in counts {
        table.row(texts.map(str::to_owned).into_iter().chain(numbers.map(|it| it.to_string())).collect());
    }
    format!("\n{}{}", table.render(), waiting(plan))
}

fn waiting(plan: &ShardPlan) -> String {
    let advice =
        |node| format!("Only repairs begin while {node} is unreachable: start, drain or remove it.\n");
    plan.waiting_for.iter().map(advice).collect()
}

fn each(shards: &[Shard]) -> String {
    let mut table = columns(&["shard", "host", "nodes"], &["entities", "awake", "handled", "sending"]);
    for shard in shards {
        let texts =
            [shard.shard.to_string(), shard.host.as_deref().unwrap_or("-").to_owned(), shard.nodes.join(",")];
        let numbers = [shard.entities, shard.awake, shard.handled, shard.sending].map(|it| it.to_string());
        table.row(texts.into_iter().chain(numbers).collect());
    }
    table.render()
}

pub(crate) fn columns(texts: &[&'static str], numbers: &[&'static str]) -> Table {
    let numbers = numbers.iter().map(|name| (*name, Align::Right));
    Table::new(&texts.iter().map(|name| (*name, Align::Left)).chain(numbers).collect::<Vec<_>>())
}

fn table(shards: &[Shard]) -> String {
    let mut loads = BTreeMap::<&str, NodeLoad>::new();
    for shard in shards {
        for node in &shard.nodes {
            loads.entry(node).or_default().keeps += 1;
        }
        if let Some(host) = &shard.host {
            let load = loads.entry(host).or_default();
            load.hosts += 1;
            load.awake += shard.awake;
            load.entities += shard.entities;
        }
    }
    let mut table = columns(&["node"], &["hosts", "keeps", "entities", "awake"]);
    for (node, NodeLoad { hosts, keeps, awake, entities }) in loads {
        let numbers = [hosts, keeps, entities, awake].map(|number| number.to_string());
        table.row([node.to_owned()].into_iter().chain(numbers).collect());
    }
    let is_away = |shard: &&Shard| shard.host.is_some() && shard.host.as_ref() != shard.nodes.first();
    let away = shards.iter().filter(is_away).count();
    let summary = match (shards.len(), away) {
        (1, 0) => "1 shard, on the node that is to host it".to_owned(),
        (1, _) => "1 shard, on another node than the one that is to host it".to_owned(),
        (count, 0) => format!("{count} shards, each on the node that is to host it"),
        (count, _) => format!("{count} shards, {away} on another node than the one that is to host them"),
    };
    format!("{}{summary}\n", table.render())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_shown_with_what_they_host() {
        let shard = |shard, host: Option<&str>, nodes: [&str; 2]| Shard {
            shard,
            host: host.map(str::to_owned),
            nodes: nodes.map(str::to_owned).to_vec(),
            awake: 2,
            entities: 5,
            handled: 9,
            sending: 0,
            moves: 0,
        };
        let shards =
            [shard(0, Some("a"), ["a", "b"]), shard(1, Some("b"), ["a", "b"]), shard(2, None, ["b", "c"])];
        let text = table(&shards);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[1].split_whitespace().collect::<Vec<_>>(), ["a", "1", "2", "5", "2"]);
        assert_eq!(lines[3].split_whitespace().collect::<Vec<_>>(), ["c", "0", "1", "0", "0"]);
        assert_eq!(lines[4], "3 shards, 1 on another node than the one that is to host them");
        assert!(table(&shards[..1]).ends_with("\n1 shard, on the node that is to host it\n"));
        assert!(
            table(&shards[1..2]).ends_with("\n1 shard, on another node than the one that is to host it\n")
        );
    }
}
