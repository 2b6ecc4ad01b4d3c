//! What a node and the first map pay for a larger cluster, counted in frames, bytes and log entries. Keep-alives are not counted.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use synod::Node;
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::members::{Cluster, MemberState};
use synod::sim::{Simulation, simulate};
use tokio::time::sleep;

use super::cluster::{found, join, sees};
use crate::entities::ledger::{Ledger, Ledgers};

const VOTERS: usize = 3;
/// After this time, a node has withdrawn the reports that an earlier process may have left.
const REST: Duration = Duration::from_secs(25);
const SECONDS: u64 = 12;
const FRAMES: &str = "synod_link_frames_sent_total";
const RECEIVED: &str = "synod_link_bytes_received_total";

/// Runs `test` when so many nodes are up.
fn run<T>(size: usize, test: impl AsyncFnOnce(&Simulation, &[(Node, Cluster)]) -> T) -> T {
    let names: Vec<String> = (0..size).map(|number| format!("node-{number:03}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let program = async |simulation: Simulation| {
        let (names, mut nodes) = (simulation.names(), Vec::new());
        for name in &names[..VOTERS] {
            nodes.push(found(&simulation, &names[..VOTERS], name, simulation.boot(name)).await);
        }
        let joining = names[VOTERS..].iter().map(|it| join(&simulation, it, &names[0], simulation.boot(it)));
        nodes.extend(join_all(joining).await);
        for (_, cluster) in &nodes {
            sees(cluster, names, MemberState::Up).await;
        }
        test(&simulation, &nodes).await
    };
    simulate(1, &names, program).value
}

fn counted(node: &Node, name: &str) -> f64 {
    let text = node.metrics().render();
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("a counter")
}

/// By how much a counter of each node grows during `work`.
async fn growth(nodes: &[(Node, Cluster)], name: &str, work: impl Future<Output = ()>) -> Vec<f64> {
    let before: Vec<f64> = nodes.iter().map(|(node, _)| counted(node, name)).collect();
    work.await;
    nodes.iter().zip(before).map(|((node, _), before)| counted(node, name) - before).collect()
}

/// The mean of a counter's growth in a second of rest.
async fn idle_rate(nodes: &[(Node, Cluster)], name: &str) -> f64 {
    let grown = growth(nodes, name, sleep(Duration::from_secs(SECONDS))).await;
    grown.iter().sum::<f64>() / nodes.len() as f64 / SECONDS as f64
}

#[test]
#[ignore = "slow"]
fn the_requests_of_an_idle_node_do_not_grow_with_the_cluster() {
    for size in [8, 32] {
        let (frames, bytes) = run(size, async |_, nodes| {
            for (node, cluster) in nodes {
                cluster.spawn_task(node.rows::<u64>("test").unwrap().follow("").for_each(async |_| {}));
            }
            sleep(REST).await;
            (idle_rate(&nodes[VOTERS..], FRAMES).await, idle_rate(&nodes[VOTERS..], RECEIVED).await)
        });
        // A lookup and a poll for the members every three seconds, and the same for the rows every two.
        assert!(frames < 2.0 && bytes < 60.0, "{size} nodes: {frames} frames, {bytes} bytes a second");
    }
}

#[test]
#[ignore = "slow"]
fn a_node_hears_of_a_death_without_getting_all_members() {
    run(32, async |simulation, nodes| {
        sleep(REST).await;
        let (dead, living) = (&simulation.names()[31..32], &nodes[VOTERS..31]);
        let death = async {
            assert!(simulation.kill(&dead[0]));
            for (_, cluster) in living {
                sees(cluster, dead, MemberState::Down).await;
            }
        };
        let most = growth(living, RECEIVED, death).await.into_iter().fold(0.0, f64::max);
        assert!(most < 700.0, "a node received {most} bytes");
        assert!(living.iter().all(|(_, cluster)| cluster.view() == nodes[0].1.view()));
    });
}

#[test]
#[ignore = "slow"]
fn hosts_that_start_together_enrol_with_few_conflicts_and_read_no_unchanged_placement() {
    run(32, async |simulation, nodes| {
        let founders = simulation.names()[..VOTERS].iter().map(|name| name.as_str());
        let options = EntityOptions { shards: 4, ..EntityOptions::default() };
        let entries = async || nodes[0].1.map().status().await.unwrap().commit.0;
        // The members record their parts of a backup first.
        sleep(Duration::from_secs(3)).await;
        let before = entries().await;
        let hosting = nodes.iter().map(|(node, _)| {
            let kinds = Kinds::default().with::<Ledger, Ledgers>("ledger");
            node.host_entities(founders.clone(), kinds, options.clone())
        });
        join_all(hosting).await.into_iter().for_each(Result::unwrap);
        sleep(REST).await;
        let (written, entities) = (entries().await - before, nodes[0].0.entities().unwrap());
        let placement = entities.known_placement();
        assert_eq!((placement.hosts.len(), entities.plan(&[], &[]).await.unwrap().moves), (32, vec![]));
        assert!(written < 220, "{written} entries of the first map");

        let keeps = |node: &Node| placement.shards.iter().any(|place| place.on(node.id()).is_some());
        let spare: Vec<_> = nodes[VOTERS..].iter().filter(|(node, _)| !keeps(node)).cloned().collect();
        assert!(spare.iter().all(|(node, _)| node.entities().unwrap().known_placement() == placement));
        let bytes = idle_rate(&spare, RECEIVED).await;
        assert!(bytes < 300.0, "{bytes} bytes a second");
    });
}
