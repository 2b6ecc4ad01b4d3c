//! The cost of one checkout. The nodes count it in virtual time, so it is the same on every machine.

use std::ops::Range;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod_app::SimClient;
use synod_app::synod::services::entities::{EntityWorkflows, NodeEntities};
use synod_app::synod::sim::SimCluster;

use super::SHARDS;
use super::paths::{left, order_of};
use crate::app;
use crate::entities::{Order, OrderCheckout, Stock, User};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const ITEMS: u32 = 400;
/// The orders from this one on share ten items, and are checked out by the workflow.
const FIRST_HOT: u32 = 600;
const ORDERS: u32 = 900;

/// A counter of all nodes together, and its maximum for a checkout with 64 clients, with one, and with 64 workflows.
const BOUNDS: [(&str, [f64; 3]); 4] = [
    ("synod_driver_records_total{protocol=\"raft\"}", [4.6, 22.0, 9.0]),
    ("synod_log_bytes_total", [4_500.0, 6_500.0, 8_100.0]),
    ("synod_log_syncs_total", [0.8, 19.0, 1.6]),
    ("synod_link_frames_sent_total", [6.5, 50.0, 15.0]),
];

#[test]
#[ignore = "slow"]
fn a_checkout_costs_few_entries_bytes_syncs_and_frames() {
    let test = async |cluster: SimCluster| {
        fill(&cluster).await;
        // The shards find each other.
        check_out(&cluster, 0..128, 64).await;
        for (column, (clients, orders)) in
            [(64, 128..576), (1, 576..FIRST_HOT), (64, FIRST_HOT..ORDERS)].into_iter().enumerate()
        {
            cluster.sleep(Duration::from_secs(2)).await;
            let before = counted(&cluster).await;
            check_out(&cluster, orders.clone(), clients).await;
            for (((name, most), before), after) in BOUNDS.iter().zip(before).zip(counted(&cluster).await) {
                let cost = (after - before) / orders.len() as f64;
                println!("{clients} clients: {name} {cost:.2}");
                assert!(cost <= most[column], "the maximum is {}", most[column]);
            }
        }
    };
    SimCluster::run(0, &NODES, |boot| app(SHARDS).start_simulated(boot, ""), test);
}

#[test]
fn checkouts_of_a_hot_item_share_their_commits_in_one_shard() {
    const CLIENTS: u32 = 32;
    let test = async |cluster: SimCluster| {
        let node = cluster.node("n1").await;
        for id in 0..=CLIENTS {
            order_of(&node, &id.to_string(), 2, 100).await;
        }
        cluster.sleep(Duration::from_secs(3)).await;
        check_out(&cluster, 0..1, 1).await;
        cluster.sleep(Duration::from_millis(100)).await;
        let before = counted(&cluster).await;
        check_out(&cluster, 1..CLIENTS + 1, CLIENTS as usize).await;
        let after = counted(&cluster).await;
        let [entries, syncs] = [0, 2].map(|at: usize| (after[at] - before[at]) / NODES.len() as f64);
        // A lock that lasts until its commit would take one of each for each client.
        assert!(
            entries > 0.0 && entries <= 6.0 && syncs <= 6.0,
            "{entries} entries and {syncs} syncs on a node"
        );
        assert_eq!(left(&node).await, [34, 34]);
    };
    SimCluster::run(0, &NODES, |boot| app(1).start_simulated(boot, ""), test);
}

/// Creates orders with two items each.
async fn fill(cluster: &SimCluster) {
    let (node, limit) = (cluster.node("n1").await, Duration::from_secs(60));
    let id = |number: u32| (number % ITEMS).to_string();
    let create = async |n: u32| {
        if n < ITEMS {
            node.entities_of::<Stock>().unwrap().get(id(n)).create(1, 1000).deadline(limit).await.unwrap();
            node.entities_of::<User>().unwrap().get(id(n)).create(1000).deadline(limit).await.unwrap();
        }
        let order = node.entities_of::<Order>().unwrap().get(n.to_string());
        let items = if n < FIRST_HOT { [2 * n, 14 * n + 1] } else { [n % 10, n / 3 % 10] };
        order.create(id(n), Vec::from(items.map(id)), 1).deadline(limit).await.unwrap().unwrap();
    };
    stream::iter(0..ORDERS).for_each_concurrent(None, &create).await;
    cluster.sleep(Duration::from_secs(3)).await;
}

async fn check_out(cluster: &SimCluster, orders: Range<u32>, clients: usize) {
    let node = cluster.node("n1").await;
    let client = SimClient::of(&node);
    let buy = async |order: u32| {
        if order >= FIRST_HOT {
            let order = node.entities_of::<Order>().unwrap().get(order.to_string());
            let id = order.begin_checkout().await.unwrap().unwrap().unwrap();
            order.workflow::<OrderCheckout>(&id.to_string()).result().await.unwrap();
            return;
        }
        assert_eq!(client.post(&format!("/orders/checkout/{order}"), ()).await.unwrap().status(), 200);
    };
    stream::iter(orders).for_each_concurrent(clients, &buy).await;
}

async fn counted(cluster: &SimCluster) -> [f64; 4] {
    let mut text = String::new();
    for name in NODES {
        text += &cluster.node(name).await.metrics().render();
    }
    BOUNDS.map(|(name, _)| {
        text.lines().filter_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok()).sum()
    })
}
