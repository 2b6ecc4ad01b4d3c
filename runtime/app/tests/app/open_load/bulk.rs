//! Much work at once is slowed down and never dropped, and it starves neither cheap calls nor Raft.

use std::pin::pin;
use std::time::Duration;

use actix_rt::time::Instant;
use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use synod::sim::{SimCluster, spend};
use synod_app::SimClient;
use synod_app::prelude::*;

use super::clients::{Clients, Load};
use super::program::{AUDIT, Entry, NODES, SECOND, app, expect_entries, leader, ledger, run, tenures};

/// Runs `work` beside cheap reads, which all have to be quick. No shard may move.
fn beside_reads(shards: u32, work: impl AsyncFnOnce(&SimCluster)) {
    run(
        1,
        move || app(shards),
        async |cluster| {
            let before = tenures(cluster).await;
            let ((), reads) =
                join(work(cluster), Clients::new(cluster).offer(Load::cheap_reads(), 1..4)).await;
            assert!(reads.served_share() == 1.0 && reads.p99_ms() < 400, "{reads}");
            assert_eq!(tenures(cluster).await, before);
        },
    );
}

/// Deals tells over ledgers that are numbered from zero.
async fn tell(cluster: &SimCluster, node: &str, count: u64, ledgers: u64, cost_us: u64) {
    for id in 0..count {
        let entry = Entry { cost_us, ..Entry::numbered(id) };
        ledger(cluster, node, &(id % ledgers).to_string()).await.add(entry).tell().await.unwrap();
    }
}

#[test]
#[ignore = "medium"]
fn tells_outlast_their_deadline_while_the_shard_works() {
    beside_reads(1, async |cluster| {
        tell(cluster, "n1", 400, 100, 20_000).await;
        cluster.sleep(10 * SECOND).await;
        expect_entries(cluster, "n2", "99", 4).await;
    });
}

/// Stops all nodes at the same moment, and starts them again.
async fn restart_all(cluster: &SimCluster) {
    join_all(NODES.map(async |name| cluster.node(name).await.shutdown(5 * SECOND).await)).await;
    for name in NODES {
        cluster.restart(name);
    }
}

/// The 26 seconds of work are more than a stop waits for.
#[test]
#[ignore = "medium"]
fn tells_are_slowed_down_so_that_a_stop_of_all_nodes_loses_none() {
    run(
        1,
        || app(1),
        async |cluster| {
            tell(cluster, "n1", 650, 1, 40_000).await;
            restart_all(cluster).await;
            expect_entries(cluster, "n2", "0", 650).await;
        },
    );
}

#[test]
#[ignore = "medium"]
fn a_stop_waits_for_tells_while_they_make_progress() {
    run(
        1,
        || app(1),
        async |cluster| {
            tell(cluster, "n1", 250, 1, 40_000).await;
            restart_all(cluster).await;
            expect_entries(cluster, "n2", "0", 250).await;
        },
    );
}

#[test]
#[ignore = "slow"]
fn a_sender_of_quick_tells_waits_only_for_a_few_round_trips() {
    run(
        1,
        || app(1),
        async |cluster| {
            let ledger = ledger(cluster, "n1", "0").await;
            let mut waits = 0;
            for id in 0..5_000 {
                let mut telling = pin!(ledger.add(Entry { cost_us: 0, ..Entry::numbered(id) }).tell());
                if telling.as_mut().now_or_never().is_none() {
                    waits += 1;
                    telling.await.unwrap();
                }
            }
            assert!((1..=5).contains(&waits), "{waits}");
            expect_entries(cluster, "n2", "0", 5_000).await;
        },
    );
}

#[test]
#[ignore = "slow"]
fn ten_thousand_tells_are_all_handled() {
    beside_reads(12, async |cluster| {
        tell(cluster, "n1", 10_000, 1, 5_000).await;
        expect_entries(cluster, "n2", "0", 10_000).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_backlog_of_tells_survives_a_failover_and_is_delivered_before_its_sender_stops() {
    run(
        1,
        || app(1),
        async |cluster| {
            let leader = leader(cluster).await;
            let sender = NODES.into_iter().find(|name| **name != leader).unwrap();
            tell(cluster, sender, 2_000, 1, 5_000).await;
            cluster.sleep(3 * SECOND).await;
            cluster.kill(&leader);
            cluster.sleep(3 * SECOND).await;
            cluster.restart(&leader);
            cluster.sleep(2 * SECOND).await;
            cluster.node(sender).await.shutdown(10 * SECOND).await;
            expect_entries(cluster, &leader, "0", 2_000).await;
        },
    );
}

#[test]
#[ignore = "slow"]
fn a_loader_with_512_open_requests_is_never_refused() {
    for (shards, ledgers, nodes) in [(1, 1, 1), (1, 50, 3), (12, 1_000, 3)] {
        run(
            1,
            move || app(shards),
            async |cluster| {
                let end = Instant::now() + 15 * SECOND;
                let worker = async |number: usize| {
                    let client = SimClient::of(&cluster.node(NODES[number % nodes]).await);
                    for id in (number..).step_by(512).take_while(|_| Instant::now() < end) {
                        let answer = client.get(&format!("/Add/{}/{id}/5000", id % ledgers)).await.unwrap();
                        assert_eq!(
                            answer.status(),
                            200,
                            "{shards} shards, {ledgers} ledgers: {}",
                            answer.text()
                        );
                    }
                };
                join_all((0..512).map(worker)).await;
            },
        );
    }
}

#[test]
#[ignore = "medium"]
fn durable_sends_starve_no_asks() {
    beside_reads(1, async |cluster| {
        ledger(cluster, "n1", "source").await.flood(600_u64).await.unwrap();
        expect_entries(cluster, "n2", AUDIT, 600).await;
    });
}

#[test]
#[ignore = "medium"]
fn the_steps_of_a_workflow_starve_no_asks() {
    beside_reads(1, async |cluster| {
        ledger(cluster, "n1", "steps").await.add_in_steps(500_u64).start("run").await.unwrap();
        expect_entries(cluster, "n2", "steps", 500).await;
    });
}

struct Calculator(u64);

#[actor("calculator")]
impl Calculator {
    pub(crate) fn calculate(&mut self) -> u64 {
        spend(Duration::from_millis(20));
        self.0 += 1;
        self.0
    }
}

#[test]
#[ignore = "medium"]
fn busy_actors_cause_no_election() {
    for (actors, asks) in [(1, 100), (50, 2)] {
        run(
            1,
            || app(1),
            async |cluster| {
                let node = cluster.node(&leader(cluster).await).await;
                let before = tenures(cluster).await;
                let mut calls = Vec::new();
                for number in 0..actors {
                    let spawned = node.spawn(format!("calculator-{number}"), || Calculator(0)).await.unwrap();
                    let actor = CalculatorRef::from(spawned.reference());
                    calls.extend((0..asks).map(|_| actor.calculate().deadline(5 * SECOND)));
                }
                let start = Instant::now();
                assert_eq!(join_all(calls).await.pop(), Some(Ok(asks)));
                assert!(start.elapsed() > SECOND * 19 / 10, "the handlers take simulated time");
                assert_eq!(tenures(cluster).await, before);
            },
        );
    }
}
