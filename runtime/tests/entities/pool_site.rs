//! A cluster whose core hosts nothing, with pools on the nodes that join it, and wallets that send coins to any kind.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use synod::Node;
use synod::internal::wire::schema_changes::accepted_changes::WaivedChanges;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::ServiceError;
use synod::services::members::Cluster;
use synod::sim::simulate;
use tokio::time::sleep;

use crate::entities::world::{TIMEOUT, budgeted};
use crate::sim_nodes::{BoxedTest, SimNodes, boxed, named};

/// The only voter of the first map.
pub(super) const CORE: &str = "core";

/// Sends the next coin to the wallet `kind/id`.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.wallet.Give")]
pub(super) struct Give(String);

/// The sender, and the number of the coin.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.wallet.Take")]
pub(super) struct Take(String, u32);

#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Wallet")]
#[wire(id = "test.wallet.Show")]
pub(super) struct Show;

interface!(pub(super) Wallets = "test.wallets" { Give, Take, Show });

/// The other wallet of each transfer, and the number of the coin if it came from there. Ids differ between kinds.
#[derive(Clone, Debug, Default, Wire, Serialize, Deserialize)]
pub(super) struct Wallet {
    pub(super) transfers: Vec<(String, Option<u32>)>,
}

impl Entity for Wallet {
    type Event = (String, Option<u32>);

    fn apply(&mut self, transfer: Self::Event) {
        self.transfers.push(transfer);
    }
}

impl Receive<Give> for Wallet {
    fn receive(wallet: &mut Live<'_, Self>, Give(to): Give) {
        let ((kind, id), coin) = (parts(&to), Take(wallet.id().to_owned(), wallet.transfers.len() as u32));
        wallet.persist((id.to_owned(), None));
        wallet.send::<Wallets, _>(kind, id, coin);
    }
}

impl Receive<Take> for Wallet {
    fn receive(wallet: &mut Live<'_, Self>, Take(from, number): Take) {
        wallet.persist((from, Some(number)));
    }
}

impl Receive<Show> for Wallet {
    fn receive(wallet: &mut Live<'_, Self>, Show: Show) -> Wallet {
        (**wallet).clone()
    }
}

fn parts(wallet: &str) -> (&str, &str) {
    wallet.split_once('/').expect("kind and id")
}

pub(super) async fn give(node: &Node, from: &str, to: &str) -> Result<(), AskError> {
    let (kind, id) = parts(from);
    node.entity::<Wallets>(kind, id).unwrap().ask(Give(to.to_owned())).deadline(TIMEOUT).await
}

pub(super) async fn show(node: &Node, wallet: &str) -> Result<Wallet, AskError> {
    let (kind, id) = parts(wallet);
    node.entity::<Wallets>(kind, id).unwrap().ask(Show).deadline(TIMEOUT).await
}

#[derive(Clone, Copy)]
pub(super) struct Pool {
    pub(super) name: &'static str,
    pub(super) founders: &'static [&'static str],
    pub(super) kinds: &'static [&'static str],
    pub(super) shards: u32,
}

impl Pool {
    pub(super) async fn host(self, node: &Node) -> Result<(), ServiceError> {
        let add = |kinds: Kinds, kind: &&str| kinds.with::<Wallet, Wallets>(kind).open_to_clients(kind);
        let options = EntityOptions { shards: self.shards, memory_bytes: 0, ..EntityOptions::default() };
        let kinds = budgeted(self.kinds.iter().fold(Kinds::default(), add), node.env().seed);
        node.host_pool(self.name, self.founders, kinds, options).await
    }
}

#[derive(Clone)]
pub(super) struct Site {
    nodes: SimNodes,
}

/// Starts the core and the founders of these pools.
pub(super) fn run<F: Future<Output = ()>>(seed: u64, pools: &[Pool], test: impl FnOnce(Site) -> F) {
    run_boxed(seed, pools, boxed(test));
}

fn run_boxed(seed: u64, pools: &[Pool], test: BoxedTest<'_, Site>) {
    simulate(seed, &[CORE, "a", "b", "c", "d", "e", "f", "app"], |simulation| async move {
        let site = Site { nodes: SimNodes::new(simulation) };
        site.start_all(pools).await;
        test(site).await;
    });
}

impl Deref for Site {
    type Target = SimNodes;

    fn deref(&self) -> &SimNodes {
        &self.nodes
    }
}

impl Site {
    pub(super) async fn start_all(&self, pools: &[Pool]) {
        for name in [CORE].iter().chain(pools.iter().flat_map(|pool| pool.founders)) {
            if self.living(name).is_none() {
                self.start(name, pools).await;
            }
        }
        sleep(Duration::from_secs(5)).await;
    }

    /// Starts a node with those of the pools that it founds.
    pub(super) async fn start(&self, name: &str, pools: &[Pool]) -> Node {
        let node = self.builder(name, self.env(name), &[CORE]).start().await.unwrap();
        if name == CORE {
            Cluster::found(&node, [CORE]).await.unwrap();
        } else {
            Cluster::join(&node).await.unwrap();
        }
        node.reach_pools();
        if pools.is_empty() {
            // The test hosts a pool itself, and may replace its kinds by unrelated ones.
            node.waive_changes(WaivedChanges::All);
        }
        for pool in pools.iter().filter(|pool| pool.founders.contains(&name)) {
            pool.host(&node).await.expect("the pool is hosted");
        }
        self.insert(name, node.clone());
        node
    }

    pub(super) fn kill_all(&self) {
        self.simulation.names().iter().for_each(|name| drop(self.kill_if_running(name.as_str())));
    }

    /// Kills all nodes, and restores the backup on their emptied disks.
    pub(super) async fn restore(&self, backup: &[u8]) {
        self.restore_with(backup, &RestoreOptions::default()).await;
    }

    pub(super) async fn restore_with(&self, backup: &[u8], options: &RestoreOptions) {
        self.kill_all();
        for name in self.simulation.names() {
            self.simulation.replace_disk(name);
            let env = self.simulation.boot(name);
            synod::sim::restore(&env, (name, &[named(CORE)]), backup, options).await.unwrap();
            self.simulation.kill(name);
        }
    }

    /// Checks that each coin has arrived once and in order. Gives the number of coins.
    pub(super) async fn count(&self, names: &[&str]) -> usize {
        sleep(Duration::from_secs(8)).await;
        let (mut wallets, mut coins) = (BTreeMap::new(), 0);
        for name in names {
            wallets.insert(parts(name).1, show(&self.node(CORE), name).await.expect("all is calm").transfers);
        }
        for (from, given) in &wallets {
            for (to, taken) in &wallets {
                let sent = (0..).zip(given).filter(|(_, (other, coin))| other == to && coin.is_none());
                let sent: Vec<u32> = sent.map(|(number, _)| number).collect();
                let got: Vec<u32> = taken.iter().filter(|it| it.0 == *from).filter_map(|it| it.1).collect();
                assert_eq!(sent, got, "seed {}: {from} to {to}", self.simulation.seed());
                coins += sent.len();
            }
        }
        coins
    }
}
