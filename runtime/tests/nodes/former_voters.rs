//! Nodes find the first map after all its votes have left the founders.

use std::time::Duration;

use synod::Node;
use synod::internal::wire::address::node_id;
use synod::services::kv::{Call, Put};
use synod::services::members::Cluster;
use synod::services::replicated::Change;
use synod::sim::simulate;
use tokio::time::{sleep, timeout};

use crate::sim_nodes::{SimNodes, named};

const NAMES: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];
const FOUNDERS: [&str; 3] = ["a", "b", "c"];
const SECOND: Duration = Duration::from_secs(1);

#[test]
#[ignore = "medium"]
fn founders_without_votes_find_the_voters_after_they_restart_together() {
    simulate(1, &NAMES, |simulation| async move {
        let nodes = SimNodes::new(simulation);
        start(&nodes, &NAMES).await;
        sleep(2 * SECOND).await;
        let voters = ["d", "e", "f"].map(|name| node_id(&named(name))).into();
        let (change, cluster) = (Change { voters, ..Change::default() }, nodes.node("d").1);
        cluster.map().replicated().unwrap().change_members(&change, 10 * SECOND).await.unwrap();
        sleep(SECOND).await;

        FOUNDERS.into_iter().for_each(|name| nodes.kill(name));
        start(&nodes, &FOUNDERS).await;
        for name in FOUNDERS {
            let cluster = nodes.node(name).1;
            let write = async {
                while cluster.map().put(Put::new(name, "x"), Call::default()).await.is_err() {
                    sleep(SECOND).await;
                }
            };
            assert!(timeout(30 * SECOND, write).await.is_ok(), "{name} does not find the voters");
        }
    });
}

async fn start(nodes: &SimNodes<(Node, Cluster)>, names: &[&'static str]) {
    for name in names {
        nodes.spawn(name, |env| {
            let (builder, is_founder) = (nodes.builder(name, env, &FOUNDERS), FOUNDERS.contains(name));
            async move {
                let node = builder.start().await.unwrap();
                let cluster = if is_founder {
                    Cluster::found(&node, FOUNDERS).await
                } else {
                    Cluster::join(&node).await
                };
                (node, cluster.unwrap())
            }
        });
    }
    nodes.until_started(names, SECOND / 10).await;
}
