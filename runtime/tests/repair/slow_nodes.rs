//! Simulated clusters whose leaders leave a node that is slow or drained.

use std::cell::Cell;
use std::error::Error;
use std::time::Duration;

use synod::internal::cluster::members::{LeaderDrainError, SlowCause};
use synod::node::{LogOptions, ProblemKind};
use synod::prelude::*;
use synod::services::kv::{Call, Put};
use synod::services::verdict::Absence;
use synod::sim::{Boot, SimCluster, seeds, spend};
use tokio::time::{Instant, sleep};

use crate::sim_nodes::named;

const THREE: [&str; 3] = ["a", "b", "c"];
const SECOND: Duration = Duration::from_secs(1);

thread_local! {
    static ATTEMPTS: Cell<u32> = const { Cell::new(0) };
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Meter(u64);

#[entity("meter")]
impl Meter {
    fn apply(&mut self, amount: u64) {
        self.0 += amount;
    }

    pub(super) fn count(meter: &mut Live<Self>) {
        meter.persist(1);
    }

    pub(super) fn compute(meter: &mut Live<Self>) {
        spend(SECOND / 20);
        meter.persist(1);
    }

    pub(super) async fn call_outside(flow: Workflow<Self>, seconds: u32) -> Result<(), StepError> {
        let attempt = async |_key| {
            ATTEMPTS.set(ATTEMPTS.get() + 1);
            sleep(seconds * SECOND).await;
            Ok(())
        };
        flow.call("outside", attempt).await
    }
}

async fn host(builder: NodeBuilder, names: Vec<String>, shards: u32) -> Result<Node, Box<dyn Error>> {
    let node = builder.log(LogOptions::sim()).start().await?;
    Cluster::found(&node, &names).await?;
    let options = EntityOptions { shards, ..EntityOptions::default() };
    node.host_pool("default", &names, Kinds::default().entity::<Meter>(), options).await?;
    Ok(node)
}

fn run(names: &[&str], shards: u32, test: impl AsyncFn(&SimCluster)) {
    for seed in seeds(1..2) {
        let start = move |boot: Boot| host(boot.builder(), boot.names().to_vec(), shards);
        SimCluster::run(seed, names, start, async |cluster| {
            sleep(12 * SECOND).await;
            test(&cluster).await;
        });
    }
}

fn slow_down(cluster: &SimCluster, name: &str, cause: SlowCause, millis: u64) {
    let (simulation, node, delay) = (cluster.simulation(), named(name), Duration::from_millis(millis));
    match cause {
        SlowCause::Link => simulation.names().iter().for_each(|it| simulation.distance(&node, it, delay / 2)),
        SlowCause::Disk => simulation.disk_speed(&node).set_sync_time(delay),
        _ => simulation.delay_wakes(&node, delay),
    }
}

async fn until(seconds: u32, what: &str, holds: impl AsyncFn() -> bool) {
    let begun = Instant::now();
    while !Box::pin(holds()).await {
        assert!(begun.elapsed() < seconds * SECOND, "not within {seconds} s: {what}");
        sleep(SECOND / 2).await;
    }
}

async fn hosts(node: &Node) -> Vec<String> {
    node.entities().unwrap().shards().await.into_iter().map(|it| it.host.unwrap_or_default()).collect()
}

async fn hosted_by(node: &Node, name: &str) -> usize {
    hosts(node).await.iter().filter(|it| *it == name).count()
}

async fn leads_nothing(node: &Node, name: &str) -> bool {
    node.verdict().await.led_groups(name) == Some(0)
}

async fn findings(node: &Node) -> String {
    node.verdict().await.findings.iter().map(|it| format!("{it}\n")).collect()
}

fn other_than(name: &str) -> &'static str {
    if name == "a" { "b" } else { "a" }
}

/// Starts a write to an entity and one to the first map every 100 ms, whether or not earlier ones have ended.
fn load(node: Node) -> tokio::task::JoinHandle<()> {
    tokio::task::spawn_local(async move {
        for number in (0..20).cycle() {
            let meter = node.entities_of::<Meter>().unwrap().get(number.to_string());
            let map = node.cluster().unwrap().map().clone();
            tokio::task::spawn_local(async move { meter.count().await });
            tokio::task::spawn_local(
                async move { drop(map.put(Put::new("key", "x"), Call::default()).await) },
            );
            sleep(SECOND / 10).await;
        }
    })
}

#[test]
fn a_write_waits_for_the_simulated_sync() {
    run(&["a"], 1, async |cluster| {
        let node = cluster.node("a").await;
        let registers = node.registers("seats", ["a"]).await.unwrap();
        registers.put("one", "x").await.unwrap();
        slow_down(cluster, "a", SlowCause::Disk, 100);
        let begun = Instant::now();
        node.entities_of::<Meter>().unwrap().get("one").count().await.unwrap();
        assert!((100..320).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
        let begun = Instant::now();
        registers.put("one", "y").await.unwrap();
        assert!(begun.elapsed() >= SECOND / 10);
    });
}

#[test]
#[ignore = "slow"]
fn a_slow_leader_is_named_and_replaced_and_returns_when_it_is_quick() {
    use SlowCause::{Disk, Link, Processor};
    for (cause, millis) in [(Link, 80), (Link, 250), (Disk, 400), (Disk, 4_000), (Processor, 40), (Link, 500)]
    {
        run(&THREE, 6, async |cluster| {
            let leader = cluster.node("a").await.cluster().unwrap().known_status().leader.unwrap();
            let (slow, other) = (leader.as_str(), other_than(leader.as_str()));
            let node = cluster.node(other).await;
            let load = load(node.clone());
            let begun = Instant::now();
            // A sudden delay could cause an election.
            for step in 1..=5 {
                slow_down(cluster, slow, cause, millis * step / 5);
                sleep(SECOND / 5).await;
            }
            until(19, "it leads nothing", async || leads_nothing(&node, slow).await).await;
            println!("{cause:?} of {millis} ms: replaced after {:?}", begun.elapsed());
            sleep(12 * SECOND).await;
            assert_eq!(hosted_by(&node, other).await, 3);
            let text = findings(&node).await;
            assert!(text.contains(&format!("{slow} has a slow {}", cause.name())), "{text}");
            assert_eq!(node.verdict().await.needs_operator(), millis > 1_000, "{text}");
            let metrics = cluster.node(slow).await.metrics().render();
            assert!(metrics.contains(&format!("synod_node_slow{{cause=\"{}\"}} 1", cause.name())));

            load.abort();
            slow_down(cluster, slow, cause, 0);
            sleep(50 * SECOND).await;
            assert!(leads_nothing(&node, slow).await);
            until(40, "it leads again", async || hosted_by(&node, slow).await == 2).await;
            assert!(node.entities().unwrap().shards().await.iter().all(|it| it.moves == 0));
        });
    }
}

#[test]
#[ignore = "slow"]
fn two_slow_nodes_of_five_both_hand_over() {
    run(&["a", "b", "c", "d", "e"], 10, async |cluster| {
        let node = cluster.node("c").await;
        slow_down(cluster, "a", SlowCause::Link, 200);
        slow_down(cluster, "b", SlowCause::Disk, 600);
        until(20, "both lead nothing", async || {
            leads_nothing(&node, "a").await && leads_nothing(&node, "b").await
        })
        .await;
    });
}

#[test]
#[ignore = "slow"]
fn many_shards_leave_a_distant_node_in_time() {
    run(&THREE, 256, async |cluster| {
        let node = cluster.node("b").await;
        slow_down(cluster, "a", SlowCause::Link, 200);
        sleep(20 * SECOND).await;
        assert_eq!((hosted_by(&node, "b").await, hosted_by(&node, "c").await), (128, 128));
    });
}

#[test]
#[ignore = "slow"]
fn neither_a_spike_nor_equally_slow_disks_move_a_leader() {
    run(&THREE, 3, async |cluster| {
        let node = cluster.node("b").await;
        let before = hosts(&node).await;
        slow_down(cluster, "a", SlowCause::Disk, 900);
        sleep(7 * SECOND).await;
        slow_down(cluster, "a", SlowCause::Disk, 0);
        sleep(10 * SECOND).await;
        assert_eq!(findings(&node).await, "");

        THREE.iter().for_each(|name| slow_down(cluster, name, SlowCause::Disk, 1_200));
        sleep(30 * SECOND).await;
        assert_eq!(hosts(&node).await, before);
        assert!(findings(&node).await.contains("a, b, c have a slow disk"));
        let verdict = node.verdict().await;
        assert_eq!(verdict.may_stop(&["a"], Absence::Temporary), Ok(()));
        assert!(verdict.stop_warnings(&["a"])[0].contains("would wait for the disk of b, c"));
    });
}

#[test]
#[ignore = "slow"]
fn overload_alone_moves_no_leader() {
    run(&THREE, 1, async |cluster| {
        THREE.iter().for_each(|name| slow_down(cluster, name, SlowCause::Disk, 5));
        let host = hosts(&cluster.node("a").await).await.remove(0);
        let node = cluster.node(other_than(&host)).await;
        // Three times the capacity, for 30 s.
        for _ in 0..1_800 {
            let meter = node.entities_of::<Meter>().unwrap().get("hot");
            tokio::task::spawn_local(async move { meter.compute().await });
            sleep(SECOND / 60).await;
        }
        assert!(node.verdict().await.findings.iter().all(|it| it.kind != ProblemKind::SlowNode));
        assert_eq!(hosts(&node).await, [host]);
    });
}

#[test]
#[ignore = "slow"]
fn a_drain_of_leaders_outlasts_restarts_and_the_preferred_successor() {
    run(&THREE, 6, async |cluster| {
        cluster.kill("c");
        sleep(5 * SECOND).await;
        let node = cluster.node("b").await;
        node.cluster().unwrap().drain_leaders("a").await.unwrap();
        until(10, "b hosts all shards", async || hosted_by(&node, "b").await == 6).await;

        THREE.iter().for_each(|name| cluster.restart(name));
        sleep(20 * SECOND).await;
        let node = cluster.node("b").await;
        let verdict = node.verdict().await;
        assert_eq!(Vec::from_iter(verdict.findings.iter().map(|it| it.kind)), [ProblemKind::LeadersDrained]);
        assert_eq!(
            (verdict.led_groups("a"), verdict.spare, verdict.needs_operator()),
            (Some(0), Some(1), false)
        );

        let members = node.cluster().unwrap();
        members.drain_leaders("b").await.unwrap();
        assert_eq!(members.drain_leaders("c").await, Err(LeaderDrainError::Last("c".into())));
        members.undrain_leaders("a").await.unwrap();
        until(20, "a leads again", async || hosted_by(&node, "a").await == 3).await;
    });
}

/// Begins an outside call while the only shard is away from its usual host, and then lets that host lead again.
async fn call_before_return(cluster: &SimCluster, seconds: u32) -> (Node, String) {
    let usual = hosts(&cluster.node("a").await).await.remove(0);
    let node = cluster.node(other_than(&usual)).await;
    cluster.kill(&usual);
    sleep(5 * SECOND).await;
    ATTEMPTS.set(0);
    node.entities_of::<Meter>().unwrap().get("one").call_outside(seconds).start("run").await.unwrap();
    cluster.restart(&usual);
    (node, usual)
}

#[test]
#[ignore = "slow"]
fn a_handover_for_balance_waits_for_an_outside_call() {
    run(&THREE, 1, async |cluster| {
        let (node, usual) = call_before_return(cluster, 20).await;
        until(25, "the shard returns", async || hosted_by(&node, &usual).await == 1).await;
        sleep(2 * SECOND).await;
        assert_eq!(ATTEMPTS.get(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_drain_of_leaders_waits_for_no_outside_call() {
    run(&THREE, 1, async |cluster| {
        let (node, _) = call_before_return(cluster, 50).await;
        let host = hosts(&node).await.remove(0);
        node.cluster().unwrap().drain_leaders(&host).await.unwrap();
        until(10, "another host repeats the call", async || ATTEMPTS.get() == 2).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_drain_that_leaves_two_replicas_needs_an_operator() {
    run(&THREE, 1, async |cluster| {
        let node = cluster.node("a").await;
        node.entities().unwrap().drain("c").await.unwrap();
        sleep(10 * SECOND).await;
        assert!(findings(&node).await.contains("while c is drained, so no host may fail"));
        assert!(node.verdict().await.needs_operator());
        node.entities().unwrap().undrain("c").await.unwrap();
        until(20, "all is well", async || findings(&node).await.is_empty()).await;
    });
}
