//! Entities that sleep are on the disk, and wake up as they were.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use crate::entities::ledger::{Add, Burn, Count, List, Note, Stumble};
use crate::entities::world::{AWAKE_MAX, NAMES, TIMEOUT, run, run_cluster};

const NAP: Duration = Duration::from_secs(6);
const PAGED: &str = "synod_entity_paged_bytes";

#[test]
#[ignore = "slow"]
fn states_go_to_the_disk_on_every_replica_and_come_back_in_snapshots_too() {
    run_cluster(&NAMES, 1, |world| async move {
        let ledgers: Vec<_> = (0..8).map(|id| world.ledger("writer", &id.to_string())).collect();
        let notes: Vec<Note> = (0..160).map(|number| Note { writer: 0, number }).collect();
        for some in notes.chunks(40) {
            for note in some {
                let added = join_all(ledgers.iter().map(|it| it.ask(Add(*note)).deadline(TIMEOUT))).await;
                assert_eq!(added, [Ok(note.number + 1); 8]);
            }
            sleep(NAP).await;
            assert!(world.entities().shards().await.iter().all(|shard| shard.awake == 0));
            assert!(NAMES.iter().all(|name| world.gauge(name, PAGED) > 8 * 40 * 15));
        }
        world.start("d").await;
        world.rest().await;
        for name in NAMES {
            world.entities().drain(name).await.unwrap();
        }
        world.rest().await;
        assert!(NAMES.iter().all(|name| world.gauge(name, PAGED) == 0));
        world.kill("d");
        world.start("d").await;
        sleep(NAP).await;
        for ledger in &ledgers {
            assert_eq!(ledger.ask(List).deadline(TIMEOUT).await.as_ref(), Ok(&notes));
            let (before, _, after) =
                tokio::join!(ledger.ask(Add(notes[0])), ledger.ask(Stumble), ledger.ask(Count));
            assert_eq!((before, after), (Ok(161), Ok(161)));
            ledger.ask(Burn).await.unwrap();
        }
        sleep(NAP).await;
        assert_eq!(world.gauge("d", PAGED), 0);
    });
}

#[test]
fn a_burst_of_new_entities_does_not_pass_the_limit_of_awake_ones() {
    run(3, |world| async move {
        sleep(NAP).await;
        let ledgers: Vec<_> = (0..3_000).map(|id| world.ledger("writer", &id.to_string())).collect();
        assert!(join_all(ledgers.iter().map(|it| it.ask(Count))).await.iter().all(|count| *count == Ok(0)));
        let awake: u64 = world.entities().shards().await.iter().map(|shard| shard.awake).sum();
        assert!((1..=3 * AWAKE_MAX as u64).contains(&awake), "{awake} are awake");
    });
}
