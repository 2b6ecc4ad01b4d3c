//! Simulated nodes with a group of counters.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use synod::env::Clock;
use synod::internal::wire::address::stable_hash;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::protocols::Timestamp;
use synod::sim::{Medium, simulate_on};
use synod_bft::{BftClient, Byzantine, ByzantineNode, Participant, Roster, SecretKey};
use tokio::time::{Instant, sleep};

use crate::counter::{Add, Counter};
use crate::sim_nodes::{BoxedTest, PORT, SimNodes, among, boxed, named};

pub(crate) const GROUP: &str = "counter";
pub(crate) const FOUNDERS: [&str; 4] = ["n1", "n2", "n3", "n4"];
/// A client of the cluster, and the name of its key.
pub(crate) const WALLET: &str = "wallet";
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);
pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct World {
    nodes: SimNodes,
    members: RefCell<BTreeMap<String, Byzantine<Counter>>>,
    /// What the wall clock of each node is ahead, in seconds.
    leads: RefCell<BTreeMap<String, Arc<AtomicU64>>>,
}

pub(crate) fn key(name: &str) -> SecretKey {
    let hash = stable_hash(name.as_bytes()).to_le_bytes();
    SecretKey::from_bytes(std::array::from_fn(|place| hash[place % 8]))
}

/// These members, with `n2` and the wallet as clients, and a checkpoint every few blocks.
pub(crate) fn roster_of(members: &[&str]) -> Roster {
    let roster =
        Roster::default().client(WALLET, key(WALLET).public_key()).client("n2", key("n2").public_key());
    members
        .iter()
        .fold(roster.checkpoint_bytes(32 << 10), |roster, name| roster.member(*name, key(name).public_key()))
}

pub(crate) fn founding(key_name: &str) -> Participant {
    roster_of(&FOUNDERS).with_key(key(key_name))
}

pub(crate) fn run(seed: u64, test: impl AsyncFnOnce(World)) {
    run_on(Medium::Memory, seed, &FOUNDERS, test);
}

pub(crate) fn run_on(medium: Medium, seed: u64, nodes: &[&str], test: impl AsyncFnOnce(World)) {
    run_boxed(medium, seed, nodes, boxed(|world| test(world)));
}

fn run_boxed(medium: Medium, seed: u64, nodes: &[&str], test: BoxedTest<'_, World>) {
    simulate_on(medium, seed, &[nodes, &[WALLET]].concat(), |simulation| {
        test(World {
            nodes: SimNodes::new(simulation),
            members: RefCell::default(),
            leads: RefCell::default(),
        })
    });
}

/// Adds one after the other, and expects the totals after `before`.
pub(crate) async fn count(client: &BftClient<Counter>, before: u64, times: u64) {
    for expected in before + 1..=before + times {
        assert_eq!(client.execute(&Add(1), DEADLINE).await, Ok(expected));
    }
}

pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !holds().await {
        assert!(Instant::now() < deadline, "never: {what}");
        sleep(SECOND / 10).await;
    }
}

impl Deref for World {
    type Target = SimNodes;

    fn deref(&self) -> &SimNodes {
        &self.nodes
    }
}

struct ShiftedClock(Arc<dyn Clock>, Arc<AtomicU64>);

impl Clock for ShiftedClock {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn wall(&self) -> Duration {
        self.0.wall() + Duration::from_secs(self.1.load(Ordering::Relaxed))
    }

    fn timer_delay(&self, span: Duration) -> Duration {
        self.0.timer_delay(span)
    }
}

impl World {
    fn lead(&self, name: &str) -> Arc<AtomicU64> {
        self.leads.borrow_mut().entry(name.to_owned()).or_default().clone()
    }

    pub(crate) fn set_clock_ahead(&self, name: &str, seconds: u64) {
        self.lead(name).store(seconds, Ordering::Relaxed);
    }

    /// Starts a node on the disk that it left.
    pub(crate) async fn boot(&self, name: &str) -> Node {
        let builder = if name == WALLET { Node::client("sim", name) } else { Node::builder("sim", name) };
        let log = LogOptions { segment_bytes: 4 << 20, ..LogOptions::sim() };
        let mut env = self.env(name);
        env.clock = Arc::new(ShiftedClock(env.clock, self.lead(name)));
        let builder = builder.env(env).bind(([0, 0, 0, 0], PORT).into()).log(log);
        let (_wallet, peers) = self.simulation.names().split_last().unwrap();
        let node = among(&self.simulation, peers, &named(name), builder).start().await.unwrap();
        self.insert(name, node.clone());
        node
    }

    pub(crate) async fn start(&self, name: &str, participant: Participant) {
        self.boot(name).await;
        self.host(name, participant, Counter::default()).await;
    }

    pub(crate) async fn host(&self, name: &str, participant: Participant, initial: Counter) {
        let member = self.node(name).byzantine(GROUP, participant, initial).await.unwrap();
        self.members.borrow_mut().insert(name.to_owned(), member);
    }

    /// Starts honest members with their first keys.
    pub(crate) async fn start_all(&self, names: &[&str]) {
        for name in names {
            self.start(name, founding(name)).await;
        }
    }

    /// Starts founders that do not wait for an absent one.
    pub(crate) async fn start_unused(&self, names: &[&str]) {
        for name in names {
            self.start(name, founding(name).key_is_unused()).await;
        }
    }

    pub(crate) async fn wallet(&self) -> BftClient<Counter> {
        self.boot(WALLET).await.byzantine_client(GROUP, founding(WALLET)).unwrap()
    }

    pub(crate) fn member(&self, name: &str) -> Byzantine<Counter> {
        self.members.borrow()[name].clone()
    }

    pub(crate) fn kill(&self, name: &str) {
        self.kill_if_running(name);
        self.members.borrow_mut().remove(name);
    }

    pub(crate) fn lose_disk(&self, name: &str) {
        self.kill(name);
        assert!(self.simulation.replace_disk(&named(name)));
    }

    /// Waits until a node reports a problem with these words.
    pub(crate) async fn expect_problem(&self, name: &str, words: &str) {
        let node = self.node(name);
        until(words, async || node.problems().await.iter().any(|problem| problem.text.contains(words))).await;
    }

    pub(crate) async fn expect_total(&self, names: &[&str], total: u64) {
        for name in names {
            let has_it = async || self.member(name).query_stale(crate::counter::Total).0 == total;
            until(&format!("{name} has {total}"), has_it).await;
        }
    }
}
