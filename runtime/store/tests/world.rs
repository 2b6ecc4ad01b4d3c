//! A simulated cluster with stores: the voters `a`, `b` and `c`, and members without a vote.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use synod::Node;
use synod::env::Env;
use synod::node::{LogOptions, NodeOperations};
use synod::services::ServiceError;
use synod::services::members::{Cluster, Entry, MemberState};
use synod::sim::{Boot, SimCluster};
use synod::transport::PeerName;
use synod_store::{Level, NodeState, NodeStores, Store, StoreDefinition, StoreReport, StoreState, Stores};
use synod_testkit::poll_every;

pub(crate) const THREE: [&str; 3] = ["a", "b", "c"];
pub(crate) const FOUR: [&str; 4] = ["a", "b", "c", "d"];
pub(crate) const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];
/// The levels that work without a majority.
pub(crate) const AVAILABLE: [Level; 3] = [Level::Quorum, Level::Causal, Level::Eventual];
/// The number of keys that [`fill`] writes.
pub(crate) const KEYS: usize = 12;

/// A node called `diskless` has no directory, and one called `old` does not run the feature.
pub(crate) fn run(seed: u64, names: &[&str], test: impl AsyncFnOnce(SimCluster)) {
    SimCluster::run(seed, names, member, test);
}

/// Creates a store for each level, with the level as its name, once `members` nodes are up.
pub(crate) async fn create(node: &Node, members: usize, levels: &[Level]) {
    until_up(node, members).await;
    let stores = stores(node);
    for created in
        join_all(levels.iter().map(|it| stores.create(it.as_str(), StoreDefinition::new(*it)))).await
    {
        assert_eq!(created, Ok(true));
    }
}

pub(crate) async fn until_up(node: &Node, members: usize) {
    let cluster = node.cluster().unwrap();
    let up = || cluster.view().members.values().filter(|it| it.state == MemberState::Up).count();
    until("the members are up", async || up() == members).await;
}

pub(crate) fn stores(node: &Node) -> Stores {
    Stores::of(node).unwrap()
}

pub(crate) fn store(node: &Node, level: Level) -> Store<String> {
    node.store(level.as_str()).unwrap()
}

/// The values of a key, sorted.
pub(crate) async fn values(node: &Node, level: Level, key: &str) -> Vec<String> {
    let read = store(node, level).read(key).await;
    let mut values = read.unwrap_or_else(|error| panic!("{level} {key} at {}: {error}", node.name())).values;
    values.sort();
    values
}

/// Writes each key with its name as the value, and syncs.
pub(crate) async fn fill(node: &Node, levels: &[Level]) {
    let fill = async |level| {
        let store = store(node, level);
        join_all(keys().map(async |key| store.write(&key, &key).await.unwrap())).await;
        store.sync().await.unwrap();
    };
    join_all(levels.iter().copied().map(fill)).await;
}

pub(crate) async fn assert_filled(node: &Node, levels: &[Level]) {
    for level in levels {
        let check = async |key: String| assert_eq!(values(node, *level, &key).await, [key], "{level}");
        join_all(keys().map(check)).await;
    }
}

/// Waits until exactly these nodes keep each store, and all have their keys.
pub(crate) async fn until_kept_by(node: &Node, levels: &[Level], names: &[&str]) {
    for level in levels {
        let is_settled = |it: StoreReport| {
            let are_ready = it.nodes.values().all(|node| node.state == NodeState::Ready);
            it.state == StoreState::Ready && are_ready && it.nodes.keys().eq(names)
        };
        let what = format!("{level} is kept by {names:?}");
        until(&what, async || stores(node).report(level.as_str()).await.is_ok_and(is_settled)).await;
    }
}

/// Waits until a node has a problem with these words.
pub(crate) async fn until_problem(node: &Node, words: &str) {
    until(words, async || {
        node.problems().await.iter().any(|it| it.service == "stores" && it.text.contains(words))
    })
    .await;
}

pub(crate) async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    poll_every(Duration::from_millis(200), seconds(60), what, holds).await;
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) fn peer(name: &str) -> PeerName {
    PeerName::new(name).expect("a proper name")
}

fn keys() -> impl Iterator<Item = String> {
    (0..KEYS).map(|number| format!("key-{number}"))
}

/// Nodes without a vote know only the address of `a`. `a` and `b` share a zone, as do `c` and `d`.
async fn member(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let name = boot.name();
    let env = Env { disk: boot.env().disk.clone().filter(|_| name != "diskless"), ..boot.env().clone() };
    let (mut entry, mut builder) =
        (Entry::default(), Node::builder("sim", name).bind(([0, 0, 0, 0], 7000).into()));
    if THREE.contains(&name) {
        let founders = THREE.into_iter().filter(|it| boot.names().iter().any(|name| name == it));
        entry.founders.voters = founders.clone().map(peer).collect();
        for other in founders.filter(|it| *it != name) {
            builder = builder.peer(other, boot.endpoint(other))?;
        }
    } else {
        builder = builder.join([boot.endpoint("a")]);
    }
    entry.profile.zone = format!("zone-{}", (name.as_bytes()[0] - b'a') / 2);
    entry.profile.endpoint = Some(boot.endpoint(name));
    let node = builder.env(env).log(LogOptions::sim()).start().await?;
    let cluster = Cluster::enter(&node, entry).await?;
    match node.registers("default", cluster.founders().voters.iter().map(PeerName::as_str)).await {
        Err(ServiceError::NoDirectory) => {}
        registers => cluster.entrust(&registers?),
    }
    if name != "old" {
        Stores::start(&node).await?;
    }
    Ok(node)
}
