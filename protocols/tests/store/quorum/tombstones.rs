//! Tombstones go, and no deleted value comes back. Scylla's 3557, 3560, 8970 and 23712 are failures of this.

use std::time::Duration;

use synod_protocols::store::{Context, Stamp};

use super::cluster::{ANY, Cluster, eventual, last_writer_wins, quorum};

/// The keys and tombstones of all nodes, after time for all repairs.
fn records_at_rest(cluster: &mut Cluster) -> u64 {
    cluster.pass(30);
    cluster.each(|status| status.keys + status.tombstones + status.hints).iter().sum()
}

#[test]
fn tombstones_leave_the_disks_and_the_key_can_be_written_again() {
    let mut cluster = Cluster::new(5, 5, quorum(3, 2, 2));
    for key in 0..50 {
        cluster.add(1, &key.to_string(), "v");
        cluster.delete(2, &key.to_string());
    }
    let old = cluster.try_read(3, "7").unwrap().1;
    cluster.pass(10);
    assert!(cluster.nodes.values().all(|node| node.disk.len() == 1));
    assert_eq!(cluster.each(|status| status.counters.tombstones_collected).iter().sum::<u64>(), 150);
    cluster.add(1, "7", "new");
    cluster.write(2, "7", "with the old context", &old);
    assert_eq!(cluster.read(4, "7"), ["new", "with the old context"]);
}

#[test]
fn a_tombstone_stays_until_every_replica_has_it() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    let key = cluster.key_at(&[1, 2, 3]);
    cluster.add(1, &key, "v");
    cluster.dropped.push((ANY, 3, "put"));
    cluster.stop_comparisons();
    cluster.delete(1, &key);
    cluster.pass(30);
    assert_eq!(cluster.each(|status| status.tombstones), [1, 1, 0]);
    cluster.heal();
    assert_eq!(records_at_rest(&mut cluster), 0);
}

#[test]
fn a_tombstone_stays_while_a_stand_in_has_an_older_hint() {
    let mut cluster = Cluster::new(4, 4, eventual(3, 2, 2));
    let key = cluster.key_at(&[1, 2, 3]);
    cluster.partition(&[3]);
    cluster.add(1, &key, "v");
    cluster.heal();
    cluster.dropped.extend([(4, ANY, "put"), (ANY, 4, "pull")]);
    cluster.pass(2);
    cluster.dropped.push((ANY, 4, "put"));
    cluster.delete(1, &key);
    cluster.stop_comparisons();
    cluster.pass(30);
    assert_eq!((cluster.status(4).hints, cluster.status(1).tombstones), (1, 1));
    cluster.heal();
    assert_eq!(records_at_rest(&mut cluster), 0);
}

#[test]
fn a_delayed_message_does_not_bring_a_value_back_whenever_it_arrives() {
    for seconds in 0..10 {
        let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
        cluster.delayed.push((1, 3, "put"));
        cluster.add(1, "k", "v");
        cluster.heal();
        cluster.delete(2, "k");
        cluster.pass(seconds);
        cluster.restart(3);
        cluster.deliver_held();
        assert_eq!(cluster.status(3).keys, 0, "after {seconds} s");
    }
}

#[test]
fn a_write_that_is_still_sent_again_does_not_bring_its_value_back_in_the_next_epoch() {
    // A replica, and a node outside the ring.
    for coordinator in [2, 4] {
        let mut cluster = Cluster::new(4, 3, last_writer_wins());
        let key = cluster.key_at(&[1, 2, 3]);
        cluster.dropped.push((3, coordinator, "stored"));
        (cluster.options.w, cluster.options.timeout) = (Some(3), Duration::from_secs(3_600));
        cluster.begin_write(coordinator, &key, Some("v"), Some(&Context::default()));
        cluster.delete(1, &key);
        cluster.pass(20);
        cluster.begin_move(&[1, 2, 3], &[]);
        assert_eq!(cluster.each(|status| status.keys), [0; 4]);
    }
}

#[test]
fn a_node_that_was_given_up_discards_its_records_when_it_joins_again() {
    let mut cluster = Cluster::new(4, 3, quorum(3, 2, 2));
    cluster.add(1, "k", "v");
    cluster.crash(3);
    cluster.begin_move(&[1, 2, 4], &[3]);
    cluster.finish_move();
    cluster.delete(1, "k");
    cluster.pass(10);
    assert_eq!(cluster.status(1).tombstones, 0);
    cluster.restart(3);
    cluster.begin_move(&[1, 2, 3], &[]);
    cluster.finish_move();
    assert_eq!((records_at_rest(&mut cluster), cluster.node(3).disk.len()), (0, 1));
}

#[test]
fn a_write_that_arrives_before_the_collection_is_kept() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    cluster.delete(1, "k");
    cluster.pass(3);
    cluster.add(1, "k", "v");
    assert_eq!(records_at_rest(&mut cluster), 3);
}

#[test]
fn a_tombstone_that_one_replica_still_has_does_not_win_against_a_later_write() {
    let mut cluster = Cluster::new(3, 3, last_writer_wins());
    let key = cluster.key_at(&[1, 2, 3]);
    cluster.wall = Stamp(1 << 50);
    cluster.delete(1, &key);
    cluster.stop_comparisons();
    cluster.dropped.extend([(ANY, 3, "collect"), (3, ANY, "got")]);
    cluster.pass(10);
    assert_eq!(cluster.each(|status| status.tombstones), [0, 0, 1]);
    cluster.wall = Stamp(5);
    cluster.add(2, &key, "v");
    assert_eq!(cluster.read(3, &key), ["v"]);
}

/// Node 1 restarts with a copy of its disk from before `k` was deleted, and before `meanwhile`.
fn with_older_copy(mut cluster: Cluster, meanwhile: fn(&mut Cluster)) -> Cluster {
    cluster.add(1, "k", "deleted");
    let copy = cluster.node(1).disk.clone();
    cluster.delete(1, "k");
    assert_eq!(records_at_rest(&mut cluster), 0);
    meanwhile(&mut cluster);
    cluster.node(1).disk = copy;
    cluster.restart(1);
    cluster.pass(30);
    cluster
}

#[test]
fn an_older_copy_of_a_disk_revives_no_key_and_only_coordinates() {
    let with_move = |cluster: &mut Cluster| {
        cluster.begin_move(&[1, 2, 3], &[]);
        cluster.finish_move();
    };
    let cases: [(_, fn(&mut Cluster)); 3] =
        [(quorum(3, 2, 2), |_| {}), (eventual(3, 1, 1), |_| {}), (quorum(3, 2, 2), with_move)];
    for (replication, meanwhile) in cases {
        let mut cluster = with_older_copy(Cluster::new(3, 3, replication), meanwhile);
        assert_eq!(cluster.each(|status| status.is_older_copy.into()), [1, 0, 0]);
        cluster.restart(1);
        cluster.add(1, "other", "new");
        cluster.pass(30);
        for node in 1..=3 {
            assert!(cluster.read(node, "k").is_empty() && cluster.read(node, "other") == ["new"]);
        }
        assert_eq!(cluster.sync(2), [1]);
        cluster.begin_move(&[1, 2, 3], &[]);
        assert!(!cluster.is_done());
        cluster.lose_disk(1);
        assert_eq!(cluster.sync(2), [1], "the ring does not have the new disk yet");
        cluster.begin_move(&[1, 2, 3], &[]);
        cluster.finish_move();
        assert_eq!(cluster.each(|status| status.keys), [1, 1, 1]);
    }
}

#[test]
fn a_copy_from_before_a_move_does_not_count_even_without_deletes() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    cluster.add(1, "k", "kept");
    let copy = cluster.node(1).disk.clone();
    cluster.begin_move(&[1, 2, 3], &[]);
    cluster.finish_move();
    cluster.node(1).disk = copy;
    cluster.restart(1);
    cluster.pass(30);
    assert_eq!(cluster.each(|status| status.is_older_copy.into()), [1, 0, 0]);
}

#[test]
fn an_older_copy_counts_again_when_it_is_accepted() {
    let mut cluster = with_older_copy(Cluster::new(3, 3, quorum(3, 2, 2)), |_| {});
    cluster.publish(cluster.layout.accept_older_copies());
    assert!(cluster.sync(2).is_empty());
    assert_eq!(cluster.read(2, "k"), ["deleted"]);
}
