//! The faults of `SimCluster` have their effects.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;
use synod::protocols::sim::FaultKind;
use synod::services::locks::Leaseholder;
use synod::sim::{Boot, SimCluster};

use super::shop::{MINUTE, NAMES, Order, Stock, start};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_pause_and_a_kill_reach_the_tasks_of_the_start_function() {
    let start = async |_: Boot| {
        let ticks = Rc::new(Cell::new(0));
        let counted = ticks.clone();
        actix::spawn(async move {
            loop {
                actix::clock::sleep(SECOND).await;
                counted.set(counted.get() + 1);
            }
        });
        Ok::<_, String>(ticks)
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let ticks = cluster.node("a").await;
        let is_ticking = async |ticks: &Cell<u32>| {
            let before = ticks.get();
            cluster.sleep(MINUTE).await;
            ticks.get() > before
        };
        cluster.pause("a");
        assert!(!is_ticking(&ticks).await);
        cluster.resume("a");
        assert!(is_ticking(&ticks).await);
        cluster.restart("a");
        assert!(!is_ticking(&ticks).await);
        assert!(is_ticking(&*cluster.any_node().await).await);
    });
}

#[test]
#[should_panic(expected = "seed 7: a did not start: no port")]
fn a_start_that_fails_ends_the_run() {
    let start = async |_: Boot| Err::<(), _>("no port");
    SimCluster::run(7, &["a"], start, async |cluster| cluster.node("a").await);
}

#[test]
fn a_restart_keeps_the_disk_unless_it_is_lost() {
    SimCluster::run(1, &["a"], start, async |cluster| {
        let apples = async || cluster.node("a").await.entities_of::<Stock>().unwrap().get("apple");
        assert_eq!(apples().await.add(3).deadline(MINUTE).await, Ok(3));
        cluster.restart("a");
        assert_eq!(apples().await.count().deadline(MINUTE).await, Ok(3));
        cluster.lose_disk("a");
        cluster.restart("a");
        assert_eq!(apples().await.count().deadline(MINUTE).await, Ok(0));
    });
}

#[test]
#[ignore = "slow"]
fn the_same_seed_gives_the_same_faults() {
    let run = |seed| {
        let start = |boot: Boot| boot.builder().start();
        SimCluster::run(seed, &NAMES, start, async |cluster| {
            cluster.disturb(3 * MINUTE).await;
            cluster.simulation().faults()
        })
    };
    let first = run(1);
    for kind in [FaultKind::Crash, FaultKind::Pause, FaultKind::Partition, FaultKind::ClockDrift] {
        assert!(first.value.count(kind).injected > 0, "{kind:?}");
    }
    assert_eq!(first, run(1));
    assert_ne!(first.events, run(2).events);
}

#[test]
#[ignore = "slow"]
fn reminders_follow_a_clock_that_drifts_also_after_a_restart() {
    for (ppm, after_40_s, after_80_s) in [
        (0, Order::Placed, Order::Expired),
        (1_000_000, Order::Expired, Order::Expired),
        (-500_000, Order::Placed, Order::Placed),
    ] {
        SimCluster::run(1, &["a"], start, async |cluster| {
            cluster.drift("a", ppm);
            cluster.restart("a");
            let order = cluster.node("a").await.entities_of::<Order>().unwrap().get("o1");
            order.place("apple", 1).deadline(MINUTE).await.unwrap();
            for expected in [after_40_s, after_80_s] {
                cluster.sleep(40 * SECOND).await;
                assert_eq!(order.status().await, Ok(expected), "{ppm} ppm");
            }
        });
    }
}

/// A node relies on four fifths of its lease. The second case shows that the first one tests something.
#[test]
#[ignore = "slow"]
fn a_lock_has_one_owner_while_clocks_differ_by_less_than_a_fifth() {
    let start = async |boot: Boot| {
        let node = boot.builder().start().await?;
        Cluster::found(&node, boot.names()).await?;
        Leaseholder::start(&node, 10 * SECOND)?;
        Ok::<_, Box<dyn Error>>(node)
    };
    for (ppm, has_two_owners) in [(-190_000, false), (-700_000, true)] {
        SimCluster::run(1, &NAMES, start, async |cluster| {
            cluster.drift("n1", ppm);
            let first = cluster.node("n1").await.lock("door").await.unwrap();
            cluster.partition(&["n1"]);
            let _second = cluster.node("n2").await.lock("door").await.unwrap();
            assert_eq!(first.is_held(), has_two_owners, "{ppm} ppm");
        });
    }
}
