//! A rolling deploy adds a service to the program. Its first nodes have no quorum, and must not wait for the later ones.

use synod::Node;
use synod::node::Group;
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::kv::{Call, Put};
use tokio::time::{sleep, timeout};

use crate::operator::services::Bookings;
use crate::world::{FIVE, FOUR, THREE, run, seconds, until, until_up};

#[test]
#[ignore = "slow"]
fn a_rollout_adds_registers() {
    for names in [&THREE[..], &FIVE] {
        let add = async |node: &Node| node.registers("limits", names).await.unwrap();
        roll_out(names, add, async |registers| registers.get("key").await.is_ok());
    }
}

#[test]
#[ignore = "slow"]
fn a_rollout_adds_a_pool() {
    for (pool, names, founders) in
        [("default", &THREE[..], &THREE[..]), ("bookings", &FIVE, &FIVE), ("default", &FIVE, &FIVE[2..])]
    {
        let add = async |node: &Node| {
            host_bookings(node, pool, founders).await;
            node.entities_of::<Bookings>().unwrap().get("all")
        };
        roll_out(names, add, async |bookings| bookings.record(1).await.is_ok());
    }
}

#[test]
#[ignore = "slow"]
fn a_rollout_reaches_a_caller_of_a_new_pool_before_its_hosts() {
    let founders = &FIVE[2..];
    let add = async |node: &Node| {
        if founders.contains(&node.name().as_str()) {
            host_bookings(node, "default", founders).await;
        } else {
            node.reach_entities(founders, &pool_options()).unwrap();
            sleep(seconds(30)).await;
            let problems = node.problems().await;
            assert!(problems.iter().any(|it| it.text.contains("no shard has had a host")), "{problems:?}");
        }
        node.entities_of::<Bookings>().unwrap().get("all")
    };
    roll_out(&FIVE, add, async |bookings| bookings.record(1).await.is_ok());
}

#[test]
#[ignore = "slow"]
fn a_rollout_adds_a_replicated_service() {
    for names in [&THREE[..], &FIVE] {
        let add = async |node: &Node| node.kv_by("prices", &Group::of(names)).await.unwrap();
        roll_out(names, add, async |map| map.put(Put::new("key", "x"), Call::default()).await.is_ok());
    }
}

#[test]
fn empty_registers_hold_a_rollout_while_a_member_is_down() {
    run(1, &THREE, async |cluster| {
        until_up(&cluster.node("a").await, THREE.len()).await;
        cluster.partition(&["c"]);
        cluster.restart("a");
        let node = cluster.node("a").await;
        node.registers("limits", THREE).await.unwrap();
        assert_stays_unready(&node, "registers").await;
        cluster.heal();
        until("a is ready", async || node.readiness().await.is_ok()).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_host_that_lost_its_shards_holds_a_rollout_also_after_a_restart() {
    run(1, &FIVE, async |cluster| {
        let host = async |name| {
            let node = cluster.node(name).await;
            host_bookings(&node, "default", &["c", "d", "e"]).await;
            node
        };
        for node in [host("c").await, host("d").await, host("e").await] {
            until("the host is ready", async || node.readiness().await.is_ok()).await;
        }
        sleep(seconds(5)).await;
        cluster.partition(&["c", "e"]);
        cluster.lose_disk("d");
        cluster.restart("d");
        host("d").await;
        sleep(seconds(5)).await;
        cluster.restart("d");
        assert_stays_unready(&host("d").await, "shards").await;
    });
}

#[test]
fn lost_registers_hold_a_rollout_while_the_other_members_do_not_run_them() {
    run(1, &FOUR, async |cluster| {
        let add = async |name| cluster.node(name).await.registers("limits", &FOUR[1..]).await.unwrap();
        for registers in [add("b").await, add("c").await, add("d").await] {
            until("the store works", async || registers.get("key").await.is_ok()).await;
        }
        sleep(seconds(5)).await;
        cluster.lose_disk("d");
        for name in ["b", "c", "d", "d"] {
            cluster.restart(name);
            let node = cluster.node(name).await;
            until("it is ready", async || node.readiness().await.is_ok()).await;
        }
        add("d").await;
        assert_stays_unready(&cluster.node("d").await, "registers").await;
    });
}

async fn assert_stays_unready(node: &Node, service: &str) {
    for _ in 0..4 {
        sleep(seconds(10)).await;
        assert_eq!(node.readiness().await.unwrap_err().service, service);
    }
}

async fn host_bookings(node: &Node, pool: &str, founders: &[&str]) {
    node.host_pool(pool, founders, Kinds::default().entity::<Bookings>(), pool_options()).await.unwrap();
}

fn pool_options() -> EntityOptions {
    EntityOptions { shards: 2, ..EntityOptions::default() }
}

/// Restarts each node with the service, once the one before is ready.
fn roll_out<S>(names: &[&str], add: impl AsyncFn(&Node) -> S, works: impl AsyncFn(&S) -> bool) {
    run(1, names, async |cluster| {
        until_up(&cluster.node("a").await, names.len()).await;
        let mut services = Vec::new();
        for name in names {
            cluster.restart(name);
            let node = cluster.node(name).await;
            services.push(add(&node).await);
            let _late =
                timeout(seconds(50), until("it is ready", async || node.readiness().await.is_ok())).await;
            assert_eq!(node.readiness().await, Ok(()), "{name} of {names:?}");
        }
        for service in &services {
            until("the service works", async || works(service).await).await;
        }
    });
}
