//! Calls that leave while earlier ones of their queue are unanswered.

use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use tokio::time::{Instant, sleep};

use crate::entities::ledger::{Add, Count, Note};
use crate::entities::world::{ALL, NAMES, TIMEOUT, id_in, run, run_cluster};
use crate::seeds::seeds_or;
use crate::sim_nodes::named;

const MILLISECOND: Duration = Duration::from_millis(1);

#[test]
fn a_read_waits_only_for_writes_to_its_own_entity() {
    const COMMIT: Duration = Duration::from_millis(40);
    run(1, |world| async move {
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            world.simulation.distance(&named(NAMES[one]), &named(NAMES[other]), COMMIT / 2);
        }
        let ledgers = ["written", "other"].map(|name| world.ledger("writer", &id_in("ledger", name, 0)));
        let read = async |at: usize, delay: u32| {
            sleep(delay * MILLISECOND).await;
            let began = Instant::now();
            (ledgers[at].ask(Count).deadline(TIMEOUT).await.unwrap(), began.elapsed() < COMMIT / 4)
        };
        for _ in 0..25 {
            join(read(0, 200), read(1, 200)).await;
        }
        let write = async {
            sleep(MILLISECOND).await;
            ledgers[0].ask(Add(Note { writer: 0, number: 0 })).await
        };
        // In the write's frame, and in two later ones.
        let answers = join(write, join3(read(1, 1), read(0, 5), read(1, 10))).await;
        assert_eq!(answers, (Ok(1), ((0, true), (1, false), (0, true))));
    });
}

#[test]
fn calls_to_a_silent_host_reach_the_next_owner_as_soon_as_a_single_call() {
    run(1, |world| async move {
        let ledger = |node: &str| world.ledger(node, &id_in("ledger", node, 0));
        for _ in 0..25 {
            sleep(200 * MILLISECOND).await;
            for node in ALL {
                ledger(node).ask(Count).deadline(TIMEOUT).await.unwrap();
            }
        }
        let host = world.entities().shards().await.remove(0).host.unwrap();
        let other = NAMES.into_iter().find(|name| *name != host).unwrap();
        world.simulation.pause(&named(&host));
        let began = Instant::now();
        let add = async |node: &str, number: u32| {
            sleep(number * 50 * MILLISECOND).await;
            let count = ledger(node).ask(Add(Note { writer: 0, number })).deadline(TIMEOUT).await;
            assert_eq!(count, Ok(number + 1));
            began.elapsed()
        };
        let (single, streamed) = join(add(other, 0), join_all((0..10).map(|it| add("writer", it)))).await;
        // Each sender looks for another owner every 500 ms.
        assert!(streamed[9] < single + 600 * MILLISECOND, "{single:?}, {streamed:?}");
        world.simulation.resume(&named(&host));
    });
}

/// With seed 2, the ledgers are on the disk in the second pass.
#[test]
#[ignore = "slow"]
fn a_stream_keeps_its_order_through_cold_reads_and_the_death_of_its_host() {
    const NOTES: u32 = 5;
    for seed in seeds_or(0..3) {
        run_cluster(&NAMES, seed, |world| async move {
            let add = async |pass: u32, number: u32| {
                sleep(number * MILLISECOND).await;
                let ledger = world.ledger("writer", &id_in("ledger", &(number / NOTES).to_string(), 0));
                let count = ledger.ask(Add(Note { writer: pass, number })).deadline(TIMEOUT).await;
                assert_eq!(count, Ok(pass * NOTES + number % NOTES + 1), "seed {seed}, note {number}");
            };
            world.rest().await;
            join_all((0..400).map(|number| add(0, number))).await;
            world.rest().await;
            let host = world.entities().shards().await.remove(0).host.unwrap();
            let kill = async {
                sleep(300 * MILLISECOND).await;
                world.kill(&host);
            };
            join(join_all((0..400).map(|number| add(1, number))), kill).await;
        });
    }
}
