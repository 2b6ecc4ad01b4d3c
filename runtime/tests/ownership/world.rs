//! Three nodes with a cluster, which come and go, and a storage outside it that checks fencing tokens.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use synod::Node;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::locks::{Leaseholder, Ownership};
use synod::services::members::Cluster;
use synod::sim::simulate;
use tokio::time::sleep;

use crate::setup::{Disturbance, disturb};
use crate::sim_nodes::{BoxedTest, SimNodes, boxed, named};

pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];
/// A client beside them.
const APP: &str = "app";
/// The time of every node's lease.
pub(crate) const LEASE: Duration = Duration::from_secs(1);

/// The cluster. Clones are the same one.
#[derive(Clone)]
pub(crate) struct World {
    nodes: SimNodes,
    pub(crate) storage: Storage,
}

/// Accepts a write if no later owner has written, and checks what the cluster promises. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct Storage(Arc<Mutex<Written>>);

#[derive(Default)]
pub(crate) struct Written {
    highest: u64,
    pub(crate) accepted: u64,
    pub(crate) refused: u64,
    /// What must not happen, and did.
    pub(crate) breaches: Vec<String>,
    /// All owners so far that are not dead, by token.
    owners: BTreeMap<u64, (PeerName, Ownership)>,
}

pub(crate) fn run<T, F: Future<Output = T>>(seed: u64, test: impl FnOnce(World) -> F) -> T {
    run_boxed(seed, boxed(test))
}

fn run_boxed<T>(seed: u64, test: BoxedTest<'_, World, T>) -> T {
    simulate(seed, &["a", "b", "c", APP], async |simulation| test(World::new(simulation).await).await).value
}

impl Deref for World {
    type Target = SimNodes;

    fn deref(&self) -> &SimNodes {
        &self.nodes
    }
}

impl World {
    async fn new(simulation: Simulation) -> Self {
        let world = Self { nodes: SimNodes::new(simulation), storage: Storage::default() };
        for name in NAMES {
            world.start(&named(name)).await;
        }
        world
    }

    /// Starts a node on the disk that it left.
    pub(crate) async fn start(&self, name: &PeerName) -> Node {
        let builder = self.builder(name.as_str(), self.simulation.boot(name), &NAMES).open_to_clients("kv");
        let node = builder.start().await.expect("the node starts");
        let kv = node.kv("kv", NAMES).await.expect("the first map");
        Cluster::start(&node, kv).await.expect("the cluster starts");
        Leaseholder::start(&node, LEASE).expect("nothing is owned yet");
        self.insert(name.as_str(), node.clone());
        node
    }

    /// A client of the cluster.
    pub(crate) async fn client(&self) -> Node {
        self.client_builder(APP, self.env(APP), &NAMES).start().await.expect("the client starts")
    }

    /// Kills a node. A dead one owns nothing.
    pub(crate) fn kill(&self, name: &PeerName) {
        self.storage.written().owners.retain(|_, (owner, _)| owner != name);
        self.nodes.kill(name.as_str());
    }

    /// Waits until a row of the first map is there, or is not.
    pub(crate) async fn until_row(&self, node: &Node, key: &str, is_there: bool) {
        let map = node.cluster().expect("a cluster").map().clone();
        while map.get(key, Default::default()).await.map(|row| row.value.is_some()) != Ok(is_there) {
            sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Storage {
    pub(crate) fn written(&self) -> MutexGuard<'_, Written> {
        self.0.lock().expect("no test has failed")
    }

    /// A node has become the owner: every earlier one knows that it is no longer, and had a smaller token.
    pub(crate) fn begin(&self, node: &PeerName, ownership: &Ownership) {
        let mut written = self.written();
        let Written { owners, breaches, .. } = &mut *written;
        for (token, (name, earlier)) in &*owners {
            if *token >= ownership.token() {
                breaches.push(format!("{name} had the token {token}, {ownership:?} is not later"));
            }
            if earlier.is_held() {
                breaches.push(format!("{name} takes itself for the owner, and so does {node}"));
            }
        }
        owners.insert(ownership.token(), (node.clone(), ownership.clone()));
    }

    /// Something happened that must not. An actor that panicked would only be started again.
    pub(crate) fn breach(&self, what: String) {
        self.written().breaches.push(what);
    }

    /// Writes with a token, as a storage outside the cluster does.
    pub(crate) fn write(&self, token: u64) -> bool {
        let mut written = self.written();
        let accepts = token >= written.highest;
        written.highest = written.highest.max(token);
        *if accepts { &mut written.accepted } else { &mut written.refused } += 1;
        accepts
    }
}

/// Whether nodes stand still for a while.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pauses {
    With,
    Without,
}

/// Disturbs one node after the other. Nobody can end what runs on one that stands still.
pub(crate) async fn trouble(world: &World, seed: u64, pauses: Pauses) {
    let mut chance = Prng::fork(seed, 7);
    for _ in 0..15 {
        sleep(chance.duration(Duration::from_millis(100), Duration::from_millis(1500))).await;
        let name = named(chance.pick(&NAMES).expect("three"));
        let lasts = chance.duration(Duration::from_millis(200), 2 * LEASE);
        let how = match chance.below(10) {
            0..5 => Disturbance::Partition,
            5..7 => Disturbance::OneWay,
            7 if pauses == Pauses::With => Disturbance::Pause,
            7 => Disturbance::Partition,
            8 => Disturbance::Weather,
            _ => {
                world.kill(&name);
                sleep(lasts).await;
                world.start(&name).await;
                continue;
            }
        };
        disturb(&world.simulation, &mut chance, name, how, lasts).await;
        sleep(lasts).await;
        world.simulation.weather(NetworkConfig::calm());
    }
}
