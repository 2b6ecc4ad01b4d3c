//! Counted costs of requests and of repairs.

use synod_protocols::store::Context;

use super::cluster::{ANY, Cluster, eventual, last_writer_wins, quorum};

/// The messages and the records written of one action.
fn cost(cluster: &mut Cluster, action: impl FnOnce(&mut Cluster)) -> (usize, usize) {
    cluster.sent.clear();
    cluster.nodes.values_mut().for_each(|node| node.writes = 0);
    action(cluster);
    (cluster.sent.values().map(|it| it.0).sum(), cluster.nodes.values().map(|node| node.writes).sum())
}

#[test]
fn requests_take_these_messages_and_writes() {
    let mut cluster = Cluster::new(4, 3, quorum(3, 2, 2));
    assert_eq!(cost(&mut cluster, |it| drop(it.add(1, "k", "v"))), (4, 3));
    assert_eq!(cost(&mut cluster, |it| drop(it.read(1, "k"))), (4, 0));
    assert_eq!(cost(&mut cluster, |it| it.delete(1, "k")), (8, 3));
    assert_eq!(cost(&mut cluster, |it| drop(it.add(4, "k", "v"))), (12, 3));
    let mut cluster = Cluster::new(3, 3, last_writer_wins());
    assert_eq!(cost(&mut cluster, |it| drop(it.add(1, "k", "v"))), (8, 3));
    let mut cluster = Cluster::new(3, 3, eventual(3, 1, 1));
    assert_eq!(cost(&mut cluster, |it| drop(it.read(1, "k"))), (0, 0));
}

#[test]
fn the_syncs_of_a_write_run_at_the_same_time() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    cluster.node(1).stalls_writes = true;
    let (began, context) = (cluster.now, cluster.add(1, "k", "a"));
    cluster.write(1, "k", "b", &context);
    assert_eq!(cluster.now, began);
}

#[test]
fn values_do_not_stay_in_memory() {
    let mut cluster = Cluster::with(1, 1, quorum(1, 1, 1), |config| config.cache_bytes_max = 16 << 10);
    let mut size_after = |value: &str| {
        (0..200).for_each(|key| drop(cluster.try_write(1, &key.to_string(), Some(value), None)));
        format!("{:?}", cluster.node(1).process).len()
    };
    let (small, large) = (size_after("v"), size_after(&"v".repeat(10_000)));
    assert!(large < small + 20_000, "{small} and {large}");
}

/// The bytes to find no difference, to repair 100, and to refill an empty node, with values of 100 bytes.
fn repair_bytes(keys: usize) -> [usize; 3] {
    let (mut cluster, value) = (Cluster::new(2, 2, eventual(2, 1, 1)), "v".repeat(100));
    (0..keys).for_each(|key| drop(cluster.add(1, &format!("key-{key:07}"), &value)));
    let measure = |cluster: &mut Cluster, action: fn(&mut Cluster)| {
        cost(cluster, action);
        ["compare", "digests", "pull", "pulled"]
            .iter()
            .filter_map(|kind| cluster.sent.get(kind))
            .map(|it| it.1)
            .sum()
    };
    let reconnect = |it: &mut Cluster| {
        it.input(2, synod_protocols::Input::Unreachable { peer: synod_protocols::NodeId(1) });
        it.pass(1);
    };
    let equal = measure(&mut cluster, reconnect);
    cluster.dropped.push((ANY, ANY, "put"));
    (0..100).for_each(|key| drop(cluster.write(1, &format!("new-{key:07}"), &value, &Context::default())));
    let differing = measure(&mut cluster, reconnect);
    assert_eq!(cluster.status(2).counters.keys_repaired, 100);
    let refill = measure(&mut cluster, |it| {
        it.lose_disk(2);
        it.begin_move(&[1, 2], &[]);
        it.finish_move();
    });
    assert_eq!(cluster.status(2).keys, keys as u64 + 100);
    println!("{keys} keys: {equal} bytes when equal, {differing} for 100 differences, {refill} for a refill");
    [equal, differing, refill]
}

#[test]
#[ignore = "slow"]
fn the_bytes_of_a_repair_follow_the_differences() {
    let [equal, differing, refill] = repair_bytes(12_000);
    assert!(equal < 2_500 && differing < 70_000 && refill < 12_100 * 170, "{equal}, {differing}, {refill}");
}

#[test]
#[ignore = "long: takes minutes without optimisation"]
fn the_bytes_of_a_repair_hardly_grow_with_the_keys() {
    for keys in [100_000, 1_000_000] {
        assert!(repair_bytes(keys)[1] < 100_000);
    }
}
