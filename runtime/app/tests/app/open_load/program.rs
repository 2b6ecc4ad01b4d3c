//! A program whose handlers take as long as each request says, and whose entities record what took effect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use synod::sim::{SimCluster, spend};
use synod_app::prelude::*;

pub(super) const NODES: [&str; 3] = ["n1", "n2", "n3"];
pub(super) const SECOND: Duration = Duration::from_secs(1);
/// The ledger that gets the durable copies of the others' entries.
pub(super) const AUDIT: &str = "audit";

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) struct Entry {
    pub(super) id: u64,
    pub(super) sender: String,
    /// It grows with each entry of the sender.
    pub(super) sequence: u64,
    pub(super) cost_us: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(super) struct Ledger {
    pub(super) entries: u64,
    /// A bit for each id, by the id's quotient of 64.
    ids: BTreeMap<u64, u64>,
    last_sequences: BTreeMap<String, u64>,
    /// The entries that came twice or out of order.
    pub(super) misplaced: u64,
}

impl Ledger {
    pub(super) fn has(&self, id: u64) -> bool {
        self.ids.get(&(id / 64)).is_some_and(|bits| bits & (1 << (id % 64)) != 0)
    }
}

#[entity("ledger")]
impl Ledger {
    fn apply(&mut self, entry: Entry) {
        let previous = self.last_sequences.insert(entry.sender, entry.sequence);
        self.misplaced += u64::from(previous >= Some(entry.sequence) || self.has(entry.id));
        *self.ids.entry(entry.id / 64).or_default() |= 1 << (entry.id % 64);
        self.entries += 1;
    }

    pub(super) fn add(ledger: &mut Live<Self>, entry: Entry) {
        spend(Duration::from_micros(entry.cost_us));
        ledger.persist(entry);
    }

    /// Half of the cost falls on the copy.
    pub(super) fn add_and_copy(ledger: &mut Live<Self>, entry: Entry) {
        let cost_us = entry.cost_us / 2;
        spend(Duration::from_micros(cost_us));
        let copy = Entry { id: entry.id, sender: ledger.id().to_owned(), sequence: ledger.entries, cost_us };
        Ledger::at(AUDIT).add(copy).send(ledger);
        ledger.persist(entry);
    }

    pub(super) fn flood(ledger: &mut Live<Self>, count: u64) {
        for id in 0..count {
            Ledger::at(AUDIT).add(Entry::numbered(id)).send(ledger);
        }
    }

    pub(super) async fn add_in_steps(flow: Workflow<Self>, count: u64) -> Result<(), StepError> {
        for id in 0..count {
            flow.change(format!("add {id}"), move |ledger| Self::add(ledger, Entry::numbered(id))).await?;
        }
        Ok(())
    }

    pub(super) fn copy(&self) -> Ledger {
        self.clone()
    }

    /// It changes with each election in the ledger's shard.
    pub(super) fn tenure(ledger: &mut Live<Self>) -> u64 {
        ledger.token()
    }
}

impl Entry {
    /// An entry that takes 5 ms.
    pub(super) fn numbered(id: u64) -> Self {
        Self { id, sender: String::new(), sequence: id, cost_us: 5_000 }
    }
}

async fn serve(
    node: Data<Node>,
    path: Path<(String, String, u64, u64)>,
    sequence: u64,
) -> HttpResult<String> {
    let (action, name, id, cost_us) = path.into_inner();
    let sender = format!("{} {}", node.name(), node.system().incarnation());
    let entry = Entry { id, sender, sequence, cost_us };
    let ledger = node.entities_of::<Ledger>()?.get(&name);
    match action.as_str() {
        "Add" => ledger.add(entry).await?,
        "AddAndCopy" => ledger.add_and_copy(entry).await?,
        "AddThenRead" => {
            ledger.add(entry).await?;
            ledger.tenure().await?;
        }
        "ReadThenAdd" => {
            ledger.tenure().await?;
            ledger.add(entry).await?;
        }
        "Transact" => {
            // Transactions have no order among each other.
            let entry = Entry { sender: id.to_string(), cost_us: cost_us / 2, ..entry };
            node.transact((ledger.add(entry.clone()), Ledger::at(AUDIT).add(entry))).await?;
        }
        _ => _ = ledger.tenure().await?,
    }
    Ok(String::new())
}

pub(super) fn app(shards: u32) -> App {
    let sequences = Arc::new(AtomicU64::new(0));
    let route = move |node, path| serve(node, path, sequences.fetch_add(1, Ordering::Relaxed));
    App::new("ledgers").shards(shards).entity::<Ledger>().get("/{action}/{ledger}/{id}/{cost_us}", route)
}

/// Runs a test once the leaders of the shards have settled.
pub(super) fn run<T>(
    seed: u64,
    app: impl Fn() -> App + 'static,
    test: impl AsyncFnOnce(&SimCluster) -> T,
) -> T {
    let settled = async |cluster: SimCluster| {
        cluster.sleep(5 * SECOND).await;
        tenures(&cluster).await;
        cluster.sleep(5 * SECOND).await;
        test(&cluster).await
    };
    SimCluster::run(seed, &NODES, move |boot| app().start_simulated(boot, ""), settled).value
}

pub(super) async fn ledger(cluster: &SimCluster, node: &str, name: &str) -> LedgerRef {
    cluster.node(node).await.entities_of::<Ledger>().unwrap().get(name)
}

/// The tenures of enough ledgers to cover twelve shards.
pub(super) async fn tenures(cluster: &SimCluster) -> Vec<u64> {
    let mut tenures = Vec::new();
    for number in 0..60 {
        let ledger = ledger(cluster, "n1", &format!("probe-{number}")).await;
        tenures.push(ledger.tenure().deadline(60 * SECOND).await.unwrap());
    }
    tenures
}

/// The node that leads the first shard.
pub(super) async fn leader(cluster: &SimCluster) -> String {
    let pool = cluster.node("n1").await.reach_pools().known().remove(0);
    pool.shards().await.remove(0).host.unwrap()
}

/// Waits until a ledger has so many entries, and checks their order.
pub(super) async fn expect_entries(cluster: &SimCluster, node: &str, name: &str, entries: u64) {
    let ledger = ledger(cluster, node, name).await;
    let mut seen = ledger.copy().deadline(200 * SECOND).await.unwrap();
    let mut before = None;
    while seen.entries < entries && before.replace(seen.entries) != Some(seen.entries) {
        cluster.sleep(10 * SECOND).await;
        seen = ledger.copy().deadline(200 * SECOND).await.unwrap();
    }
    assert_eq!((seen.entries, seen.misplaced), (entries, 0), "entries of {name}, and misplaced ones");
}
