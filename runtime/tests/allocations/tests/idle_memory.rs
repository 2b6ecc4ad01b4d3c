//! The memory of an idle service on each of its nodes. The allocator counts it, so it is the same on every machine.
//!
//! Three whole nodes in virtual time. What their simulated disks hold is counted too, so that a real node has less.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use stats_alloc::Region;
use synod::node::{LogOptions, Node, RaftConfig, StartError};
use synod::services::replicated::Replicated;
use synod::sim::{Boot, SimCluster};
use tokio::time::sleep;

use crate::counter::Counter;
use crate::isolation::{ALLOCATOR, alone};

const NAMES: [&str; 3] = ["a", "b", "c"];
/// Services that run before anything is counted, so that what a node needs anyway is there.
const FIRST: usize = 100;
const COUNTED: usize = 500;
/// What one service may hold on one node, in bytes asked of the allocator.
const LIMIT: usize = 2_800;

async fn start(boot: Boot) -> Result<Node, StartError> {
    let raft = RaftConfig { hibernate_after: Some(Duration::from_secs(1)), ..RaftConfig::default() };
    boot.builder().log(LogOptions { segment_bytes: 16 << 20, ..LogOptions::sim() }).raft(raft).start().await
}

/// Begins services on all nodes, and waits until they sleep.
async fn asleep(nodes: &[Node], numbers: Range<usize>) -> Vec<Replicated<Counter>> {
    let mut handles = Vec::with_capacity(numbers.len() * nodes.len());
    for number in numbers {
        let name = format!("group-{number}");
        for node in nodes {
            handles.push(node.replicated(&name, NAMES, Counter::default()).await.expect("it begins"));
        }
    }
    sleep(Duration::from_secs(10)).await;
    handles
}

#[test]
#[ignore = "slow"]
fn an_idle_service_holds_less_than_two_thousand_eight_hundred_bytes_on_each_node() {
    alone(|| {
        SimCluster::run(1, &NAMES, start, async |cluster| {
            let nodes = join_all(NAMES.map(|name| cluster.node(name))).await;
            let _first = asleep(&nodes, 0..FIRST).await;
            let region = Region::new(ALLOCATOR);
            let _services = asleep(&nodes, FIRST..FIRST + COUNTED).await;
            let change = region.change();
            let held = (change.bytes_allocated - change.bytes_deallocated) / (COUNTED * NAMES.len());
            assert!(held < LIMIT, "{held} bytes a service and node");
            // Something was counted.
            assert!(held > 1_000, "{held} bytes a service and node");
        });
    });
}
