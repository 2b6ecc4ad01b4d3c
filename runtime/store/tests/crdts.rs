//! Values that merge by themselves lose no update, whatever a node has read.

use futures_util::future::join_all;
use synod::Node;
use synod_store::crdt::{Counter, Set};
use synod_store::{Conflicts, Level, NodeStores, Store, StoreDefinition};

use crate::world::{FIVE, THREE, create, run, stores, until};

fn counters(node: &Node, level: Level) -> Store<Counter> {
    node.store(level.as_str()).unwrap()
}

async fn add(node: &Node, level: Level, key: &str) {
    counters(node, level).update(key, |counter, writer| counter.add(writer, 1)).await.unwrap();
}

#[test]
fn concurrent_updates_all_count_at_every_level() {
    run(1, &THREE, async |cluster| {
        let nodes = join_all(THREE.map(|name| cluster.node(name))).await;
        create(&nodes[0], 3, &Level::ALL).await;
        for level in Level::ALL {
            join_all(nodes.iter().cycle().take(12).map(|node| add(node, level, "hits"))).await;
            counters(&nodes[0], level).sync().await.unwrap();
            assert_eq!(counters(&nodes[1], level).value("hits").await.unwrap().value(), 12, "{level}");
        }
        let [one, other] = [0, 1].map(|place| nodes[place].store::<Set<u8>>("quorum").unwrap());
        one.update("set", |set, writer| (1..3).for_each(|it| set.insert(writer, it))).await.unwrap();
        assert!(other.update("set", |set, _| assert!(set.remove(&1))).await.unwrap().iter().eq(&[2]));

        let latest = StoreDefinition::new(Level::Causal).conflicts(Conflicts::LastWriterWins);
        stores(&nodes[0]).create("latest", latest).await.unwrap();
        let refused = nodes[0].store::<Counter>("latest").unwrap().update("hits", |_, _| {}).await;
        assert!(refused.unwrap_err().to_string().contains("lose concurrent updates"));
    });
}

#[test]
#[ignore = "slow"]
fn an_update_after_a_read_that_lacks_the_last_one_counts() {
    update_on_both_sides_of_a_partition(0);
}

#[test]
#[ignore = "slow"]
fn it_also_counts_after_the_node_has_forgotten_its_last_update() {
    update_on_both_sides_of_a_partition(36);
}

/// `large_values` of 250 kB push the counters out of the node's memory of its updates.
fn update_on_both_sides_of_a_partition(large_values: usize) {
    run(2, &FIVE, async |cluster| {
        let e = cluster.node("e").await;
        create(&e, 5, &[]).await;
        stores(&e).create("eventual", StoreDefinition::new(Level::Eventual).n(1)).await.unwrap();
        let (store, keys) = (counters(&e, Level::Eventual), ["0", "1", "2", "3"]);
        join_all(keys.map(|key| add(&e, Level::Eventual, key))).await;
        let (large, text) = (e.store::<Set<String>>("eventual").unwrap(), "x".repeat(250_000));
        for key in (0..large_values).map(|number| format!("large-{number}")) {
            large.update(&key, |set, writer| set.insert(writer, text.clone())).await.unwrap();
        }
        cluster.partition(&["e"]);
        let stale = join_all(keys.map(|key| store.value(key))).await;
        assert!(stale.into_iter().any(|counter| counter.unwrap().value() == 0), "a key is on another node");
        join_all(keys.map(|key| add(&e, Level::Eventual, key))).await;
        cluster.heal();
        until("all are reached", async || store.sync().await.is_ok_and(|it| it.missed.is_empty())).await;
        for key in keys {
            assert_eq!(store.value(key).await.unwrap().value(), 2, "{key}");
        }
    });
}
