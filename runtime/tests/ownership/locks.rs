//! Locks: one owner at a time, whatever happens to nodes and links.

use std::time::Duration;

use synod::protocols::prng::Prng;
use synod::protocols::sim::{FaultKind, NetworkConfig, Tally};
use synod::services::kv::{Call, Consistency, Operation, Put, Txn};
use tokio::time::{Instant, sleep, timeout};

use crate::ownership::world::{LEASE, NAMES, Pauses, World, run, trouble};
use crate::sim_nodes::named;

const ROW: &str = "synod/locks/x";

#[test]
#[ignore = "slow"]
fn a_lock_has_one_owner_and_a_later_one_has_a_larger_token() {
    run(1, |world| async move {
        let (a, b) = (world.node("a"), world.node("b"));
        let first = a.lock("x").await.expect("it is free");
        assert!(first.is_held());
        assert!(b.try_lock("x").await.expect("the map answers").is_none());
        assert!(a.try_lock("x").await.expect("the map answers").is_none(), "not even on the same node");
        let other = b.try_lock("y").await.expect("the map answers").expect("another name is free");
        let (token, ownership) = (first.token(), (*first).clone());
        let waiting = async {
            let second = b.lock("x").await.expect("it comes to be free");
            assert!(!ownership.is_held());
            second
        };
        let releasing = async {
            sleep(Duration::from_secs(20)).await;
            assert!(first.is_held(), "it is kept alive");
            first.release().await;
        };
        let (second, ()) = tokio::join!(waiting, releasing);
        ownership.lost().await;
        assert!(second.token() > token);
        // Dropped, it is released in the background, after which its row was deleted too.
        let token = second.token();
        drop((second, other));
        world.until_row(&a, ROW, false).await;
        assert!(a.lock("x").await.expect("it is free").token() > token);
    });
}

#[test]
fn a_client_cannot_end_keep_or_fill_the_lease_under_a_lock() {
    run(1, |world| async move {
        let lock = world.node("a").lock("x").await.expect("it is free");
        let client = world.client().await;
        let map = client.remote_kv("kv", NAMES).expect("proper names");
        let row = async || {
            let rows = map.several_within(LEASE, vec![ROW.to_owned()], Consistency::Linearizable).await;
            rows.expect("the map answers").value.remove(0)
        };
        let of_node = row().await.and_then(|row| row.lease).expect("a lock has a lease").id;
        let own = map.grant(LEASE, Call::default()).await.expect("the map answers");
        for (lease, is_allowed) in [(of_node, false), (own, true)] {
            let step = Operation::Put { key: "k".to_owned(), value: "v".into(), lease: Some(lease) };
            let results = [
                map.keep_alive(lease, Call::default()).await,
                map.put(Put { lease: Some(lease), ..Put::new("k", "v") }, Call::default()).await.map(drop),
                map.txn(Txn { then: vec![step], ..Txn::default() }, Call::default()).await.map(drop),
                map.revoke(lease, Call::default()).await,
            ];
            assert!(results.iter().all(|result| result.is_ok() == is_allowed), "{results:?}");
        }
        assert!(lock.is_held() && row().await.is_some());
    });
}

#[test]
fn a_guard_that_this_node_has_dropped_refuses_no_try() {
    run(1, |world| async move {
        let a = world.node("a");
        for _ in 0..5 {
            let guard = a.try_lock("x").await.expect("the map answers");
            assert!(guard.is_some());
            assert!(a.try_lock("x").await.expect("the map answers").is_none(), "a guard that lives refuses");
        }
    });
}

#[test]
fn a_lock_moves_when_its_owner_dies() {
    run(2, |world| async move {
        let first = world.node("a").lock("x").await.expect("it is free");
        let token = first.token();
        std::mem::forget(first);
        world.kill(&named("a"));
        let begun = Instant::now();
        let second = world.node("b").lock("x").await.expect("it comes to be free");
        assert!(second.token() > token);
        println!("a lock moved {:?} after its owner died, with a lease of {LEASE:?}", begun.elapsed());
    });
}

#[test]
fn an_owner_that_is_cut_off_knows_of_its_loss_before_another_one_owns_the_lock() {
    run(3, |world| async move {
        let (a, b) = (world.node("a"), world.node("b"));
        let first = a.lock("x").await.expect("it is free");
        world.simulation.partition(&[named("a")]);
        let losing = async {
            first.lost().await;
            Instant::now()
        };
        let taking = async {
            let second = b.lock("x").await.expect("it comes to be free");
            (second, Instant::now())
        };
        let (lost, (second, taken)) = tokio::join!(losing, taking);
        assert!(lost < taken && !first.is_held() && second.is_held());
        println!("an owner that was cut off knew {:?} before the next one began", taken - lost);

        world.simulation.weather(NetworkConfig::calm());
        let write = |fence| {
            let put = Operation::Put { key: "balance".into(), value: "1".into(), lease: None };
            Txn { compare: vec![fence], then: vec![put], otherwise: Vec::new() }
        };
        let map = a.cluster().expect("a cluster").map().clone();
        let call = || Call { deadline: Duration::from_secs(30), ..Call::default() };
        let late = map.txn(write(first.fence()), call()).await.expect("the map answers");
        assert!(!late.succeeded, "the map refuses a write of an earlier owner");
        assert!(map.txn(write(second.fence()), call()).await.expect("the map answers").succeeded);
    });
}

#[test]
fn a_node_that_shuts_down_gives_up_its_locks_at_once() {
    run(4, |world| async move {
        let (a, b) = (world.node("a"), world.node("b"));
        let first = a.lock("x").await.expect("it is free");
        let begun = Instant::now();
        let taking = async {
            let second = b.lock("x").await.expect("it comes to be free");
            assert!(!first.is_held() && second.is_held());
            begun.elapsed()
        };
        let (took, ()) = tokio::join!(taking, a.shutdown(Duration::from_secs(5)));
        assert!(took < LEASE / 3, "{took:?}");
        println!("a lock moved {took:?} after its node began to shut down");
        assert!(a.lock("x").await.is_err(), "the node has ended");
    });
}

#[test]
#[ignore = "slow"]
fn calls_that_are_given_up_leave_nothing_behind() {
    for seed in 0..10 {
        run(seed, |world| async move {
            let (a, b) = (world.node("a"), world.node("b"));
            let mut chance = Prng::new(seed);
            // The node keeps its lease, so that nothing vanishes with it.
            let _other = a.lock("other").await.expect("it is free");
            for _ in 0..60 {
                let patience = chance.duration(Duration::ZERO, Duration::from_millis(12));
                if let Ok(lock) = timeout(patience, a.lock("x")).await {
                    drop(lock.expect("the map answers"));
                }
            }
            // Longer than a message takes.
            sleep(Duration::from_secs(1)).await;
            let free = timeout(Duration::from_secs(1), b.lock("x")).await;
            assert!(free.is_ok_and(|lock| lock.is_ok()), "seed {seed}: nobody owns it");
        });
    }
}

/// Owns the lock again and again, and writes to the storage outside.
async fn work(world: World, name: &'static str, seed: u64) {
    let mut chance = Prng::fork(seed, name.as_bytes()[0].into());
    loop {
        let Some(node) = world.living(name) else {
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        // A node that has died answers nothing.
        let Ok(Ok(lock)) = timeout(Duration::from_secs(20), node.lock("x")).await else { continue };
        world.storage.begin(node.name(), &lock);
        for _ in 0..chance.between(1, 6) {
            let believes = lock.is_held();
            let accepted = world.storage.write(lock.token());
            assert!(accepted || !believes, "an owner was refused");
            sleep(chance.duration(Duration::from_millis(1), Duration::from_millis(800))).await;
        }
    }
}

#[test]
#[ignore = "slow"]
fn no_two_nodes_own_a_lock_at_the_same_time_whatever_happens_to_links_and_nodes() {
    let mut faults = Tally::default();
    let (mut accepted, mut refused) = (0, 0);
    for seed in 0..12 {
        let (struck, storage) = run(seed, |world| async move {
            let workers = NAMES.map(|name| work(world.clone(), name, seed));
            tokio::select! {
                () = trouble(&world, seed, Pauses::With) => {}
                _ = futures_util::future::join_all(workers) => {}
            }
            (world.simulation.faults(), world.storage)
        });
        faults.merge(&struck);
        assert_eq!(storage.written().breaches, [""; 0], "seed {seed}");
        accepted += storage.written().accepted;
        refused += storage.written().refused;
    }
    let partitions =
        faults.count(FaultKind::Partition).injected + faults.count(FaultKind::OneWayCut).injected;
    println!("{partitions} partitions, {accepted} writes accepted, {refused} of earlier owners refused");
    assert!(partitions >= 100 && accepted > 500 && refused > 0);
}
