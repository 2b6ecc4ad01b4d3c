//! Jobs that exactly one of three nodes runs, and another one when that is gone.
//!
//! ```sh
//! cargo run -p synod-samples -- scheduler
//! cargo run -p synod-samples -- scheduler --sim --seed 7
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod::services::kv::{Call, Consistency, Kv, Operation, Txn};
use synod::services::locks::Ownership;
use synod::services::members::Cluster;
use synod_samples::{LocalCluster, Mode, run};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The number of the last job, in the cluster's map.
const JOB: &str = "jobs/last";
/// Long enough for the lease of a dead node to run out.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Wire, Serialize, Deserialize)]
pub(crate) struct Done {
    job: u64,
    node: String,
}

struct Scheduler {
    node: String,
    map: Option<Kv>,
    ownership: Ownership,
}

// `node.named` needs `Clone`: it repeats a message that was not executed.
#[actor("scheduler", derive(Clone))]
impl Scheduler {
    fn new(scope: &Scope, ownership: &Ownership) -> Self {
        let map = Node::of(scope).and_then(|node| Some(node.cluster().ok()?.map().clone()));
        Self { node: scope.system().name().to_string(), map, ownership: ownership.clone() }
    }

    /// Runs the next job, and returns its number and this node's name.
    pub(crate) fn run_next(&self) -> ResponseFuture<Option<Done>> {
        let (node, map, ownership) = (self.node.clone(), self.map.clone(), self.ownership.clone());
        Box::pin(async move {
            let map = map?;
            let job = last(&map).await? + 1;
            record(&map, &ownership, job).await.then_some(Done { job, node })
        })
    }
}

/// Writes down that a job is done. Says whether this is still the owner: if not, the map refuses.
async fn record(map: &Kv, ownership: &Ownership, job: u64) -> bool {
    let put = Operation::Put { key: JOB.to_owned(), value: job.to_string().into(), lease: None };
    let txn = Txn { compare: vec![ownership.fence()], then: vec![put], otherwise: Vec::new() };
    map.txn(txn, Call::default()).await.is_ok_and(|outcome| outcome.succeeded)
}

/// The last job that was done; 0 before the first one.
async fn last(map: &Kv) -> Option<u64> {
    let row = map.get(JOB, Consistency::Linearizable).await.ok()?.value;
    row.map_or(Some(0), |row| std::str::from_utf8(&row.value).ok()?.parse().ok())
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    run(arguments, &NODES, schedule)
}

async fn schedule(mode: Mode) -> Result<(), Box<dyn Error>> {
    let cluster = LocalCluster::new("scheduler", mode)?;
    let mut nodes = BTreeMap::new();
    for name in NODES {
        nodes.insert(name.to_owned(), candidate(&cluster, name).await?);
    }
    let first = run_next(&nodes).await?;
    let second = run_next(&nodes).await?;
    if (first.job, second.job, &first.node) != (1, 2, &second.node) {
        return Err(format!("{first:?} and {second:?} are not the first two jobs of one node").into());
    }
    println!("one of three nodes runs the jobs");

    // The lock stands for an owner that does not notice its loss.
    let lock = nodes[&first.node].lock("jobs").await?;
    let earlier = (*lock).clone();
    nodes.remove(&first.node);
    cluster.end(&first.node).await?;
    println!("its node is gone");
    let third = run_next(&nodes).await?;
    if third.job != 3 || third.node == first.node {
        return Err(format!("{third:?} is not the third job, on another node").into());
    }
    println!("another node goes on with the next job");

    let node = nodes.values().next().ok_or("two nodes are left")?;
    let _lock = actix::clock::timeout(TIMEOUT, node.lock("jobs")).await??;
    if record(node.cluster()?.map(), &earlier, 100).await {
        return Err("an earlier owner wrote".into());
    }
    println!("an earlier owner could write nothing");
    Ok(())
}

/// Starts a node on which the jobs may run.
async fn candidate(cluster: &LocalCluster, name: &str) -> Result<Node, Box<dyn Error>> {
    let node = cluster.start(name).await?;
    let map = node.kv("kv", NODES).await?;
    Cluster::start(&node, map).await?;
    node.singleton("scheduler", Scheduler::new)?;
    Ok(node)
}

/// Runs the next job wherever the scheduler is.
async fn run_next(nodes: &BTreeMap<String, Node>) -> Result<Done, Box<dyn Error>> {
    let node = nodes.values().next().ok_or("there is no node")?;
    let scheduler = node.named::<SchedulerApi>("scheduler");
    let done = scheduler.ask(SchedulerRunNext).deadline(TIMEOUT).await?;
    done.ok_or_else(|| "the map did not take the job".into())
}
