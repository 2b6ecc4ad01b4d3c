//! A simulated cluster with the dashboard. Nodes `a` to `e` vote and host entities, `x` only hosts them, and `bare` only votes.
//!
//! `thin` has no directory, and `old` no dashboard.

use std::error::Error;
use std::time::Duration;

use serde_json::Value;
use synod::env::Env;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::services::members::Entry;
use synod::sim::{Boot, SimCluster, seeds};
use tokio::time::{Instant, sleep};

pub(super) const PAGES: [&str; 9] =
    ["overview", "samples", "consensus", "entities", "shards", "traffic", "stores", "statuses", "events"];
pub(super) const SHARDS: u32 = 3;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Tally(u64);

#[entity("tally")]
impl Tally {
    fn apply(&mut self, step: u64) {
        self.0 += step;
    }

    pub(crate) fn raise(tally: &mut Live<Self>, step: u64) {
        assert!(step > 0, "the test wants a failure");
        tally.persist(step);
    }

    /// Pauses, because it repeats the name of a step.
    pub(crate) async fn stall(workflow: Workflow<Self>) -> Result<(), StepError> {
        workflow.change("twice", |tally| tally.persist(1)).await?;
        workflow.change("twice", |tally| tally.persist(1)).await
    }
}

/// Runs `test` once all nodes with a dashboard answer and the cluster has settled.
pub(super) fn run<R>(seed: u64, names: &[&str], test: impl AsyncFnOnce(SimCluster) -> R) -> R {
    let settled = async |cluster: SimCluster| {
        let is_settled = |it: &Value| {
            let states = each(&it["nodes"], "state");
            states == vec!["up"; names.len()] && it["findings"].as_array().unwrap().is_empty()
        };
        let node = cluster.node(names[0]).await;
        until(&node, "overview", 60, is_settled).await;
        sleep(seconds(3)).await;
        until(&node, "overview", 60, is_settled).await;
        test(cluster).await
    };
    SimCluster::run(seeds(seed..seed + 1).start, names, member, settled).value
}

/// The answer to `PAGE?QUERY` for a client that may read the keys with these prefixes.
pub(super) async fn page_for(node: &Node, path: &str, prefixes: &[&str]) -> Value {
    let (name, query) = path.split_once('?').unwrap_or((path, ""));
    let may_read = |key: &str| prefixes.iter().any(|prefix| key.starts_with(prefix));
    let start = Instant::now();
    let page = synod_dashboard::internal::page(node, name, query, &may_read).await.unwrap();
    assert!(start.elapsed() <= Duration::from_millis(1_250), "{path} took {:?}", start.elapsed());
    page
}

pub(super) async fn page(node: &Node, path: &str) -> Value {
    page_for(node, path, &[""]).await
}

/// Polls a page for so many seconds of virtual time, until a condition holds.
pub(super) async fn until(node: &Node, path: &str, limit: u64, holds: impl Fn(&Value) -> bool) -> Value {
    let start = Instant::now();
    loop {
        let page = page(node, path).await;
        if holds(&page) {
            return page;
        }
        assert!(start.elapsed() < seconds(limit), "not within {limit} s: {page:#}");
        sleep(seconds(1)).await;
    }
}

/// A text field of each object in an array.
pub(super) fn each<'a>(array: &'a Value, field: &str) -> Vec<&'a str> {
    array.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap()).collect()
}

/// The texts of the events of one kind, the oldest first.
pub(super) async fn events(node: &Node, kind: &str) -> Vec<String> {
    let page = page(node, &format!("events?kind={kind}")).await;
    each(&page["events"], "text").into_iter().rev().map(str::to_owned).collect()
}

pub(super) fn now_ms(node: &Node) -> u64 {
    node.env().clock.wall().as_millis() as u64
}

pub(super) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

async fn member(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let env = Env { disk: boot.env().disk.clone().filter(|_| boot.name() != "thin"), ..boot.env().clone() };
    let node = boot.builder().env(env).log(LogOptions::sim()).start().await?;
    let voters: Vec<&str> = boot.names().iter().map(String::as_str).filter(|it| *it <= "e").collect();
    let mut entry = Entry::default();
    if voters.contains(&boot.name()) {
        entry.founders.voters = voters.iter().filter_map(|name| PeerName::new(name)).collect();
    }
    Cluster::enter(&node, entry).await?;
    node.reach_pools();
    if boot.name() != "old" {
        synod_dashboard::start(&node).await?;
    }
    if boot.name().len() == 1 {
        let options = EntityOptions { shards: SHARDS, ..EntityOptions::default() };
        node.host_entities(voters, Kinds::default().entity::<Tally>().with_feed("tally"), options).await?;
    }
    Ok(node)
}
