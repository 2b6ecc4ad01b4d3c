//! Nodes that start without their volumes and get them back, and older copies during a move.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_protocols::StoreId;
use synod_protocols::store::quorum::{QuorumCommand, StoreRecord};

use super::cluster::{ANY, Cluster, eventual, quorum};

type Volume = (u64, StoreId, BTreeMap<Bytes, StoreRecord>);

/// Begins a move to the present disks of all nodes.
fn follow_disks(cluster: &mut Cluster) {
    cluster.begin_move(&Vec::from_iter(cluster.nodes.keys().copied()), &[]);
    cluster.pass(2);
}

fn unmount(cluster: &mut Cluster, node: u64) -> Volume {
    let volume = (node, cluster.node(node).config.disk, cluster.node(node).disk.clone());
    cluster.lose_disk(node);
    follow_disks(cluster);
    volume
}

fn mount(cluster: &mut Cluster, (node, disk, records): Volume) {
    (cluster.node(node).config.disk, cluster.node(node).disk) = (disk, records);
    cluster.restart(node);
    follow_disks(cluster);
}

#[test]
fn a_volume_that_returns_during_the_move_is_a_source_again() {
    for replication in
        [quorum(3, 2, 2), quorum(1, 1, 1), quorum(3, 3, 1), eventual(1, 1, 1), eventual(3, 1, 1)]
    {
        let mut cluster = Cluster::new(4, 4, replication);
        (0..30).for_each(|key| drop(cluster.add(1, &key.to_string(), "v")));
        cluster.stop_comparisons();
        let volumes = [2, 3, 4].map(|node| unmount(&mut cluster, node));
        assert!(cluster.status(1).lacks_sources && !cluster.is_done());
        assert!((0..10).all(|key| !cluster.try_read(1, &key.to_string()).is_ok_and(|it| it.0.is_empty())));
        cluster.heal();
        volumes.into_iter().for_each(|volume| mount(&mut cluster, volume));
        cluster.finish_move();
        (0..30).for_each(|key| assert_eq!(cluster.read(1, &key.to_string()), ["v"]));
    }
}

#[test]
fn volumes_that_return_together_after_their_moves_have_ended_are_kept() {
    for replication in [quorum(3, 2, 2), eventual(3, 1, 1)] {
        let mut cluster = Cluster::new(3, 3, replication);
        cluster.add(1, "k", "v");
        let volumes = [1, 2, 3].map(|node| {
            let volume = unmount(&mut cluster, node);
            cluster.finish_move();
            volume
        });
        (1..=3).for_each(|node| cluster.crash(node));
        volumes.into_iter().for_each(|volume| mount(&mut cluster, volume));
        assert!(cluster.nodes.values().all(|node| node.disk.len() == 2) && cluster.status(1).lacks_sources);
        cluster.publish(cluster.layout.accept_loss());
        cluster.finish_move();
        (1..=3).for_each(|node| cluster.restart(node));
        assert_eq!(cluster.each(|status| status.keys), [1, 1, 1]);
    }
}

#[test]
fn a_volume_with_the_only_copy_of_a_write_needs_the_operator_only_if_tombstones_went() {
    for deletes in [false, true] {
        let mut cluster = Cluster::new(3, 3, eventual(3, 1, 1));
        cluster.add(1, "other", "v");
        cluster.partition(&[3]);
        cluster.add(3, "k", "only");
        let volume = unmount(&mut cluster, 3);
        cluster.heal();
        cluster.finish_move();
        if deletes {
            cluster.delete(1, "other");
            cluster.pass(10);
        }
        mount(&mut cluster, volume);
        assert_eq!(cluster.status(3).is_older_copy, deletes);
        if deletes {
            assert!(cluster.read(3, "other").is_empty() && cluster.status(3).has_last_copy);
            cluster.publish(cluster.layout.accept_older_copies());
        }
        cluster.finish_move();
        cluster.sync(1);
        assert_eq!(cluster.read(1, "k"), ["only"]);
    }
}

#[test]
fn hints_wait_for_the_volume_of_their_only_replica() {
    let mut cluster = Cluster::new(2, 2, eventual(1, 1, 1));
    let key = cluster.key_at(&[2]);
    cluster.crash(2);
    cluster.add(1, &key, "v");
    let volume = unmount(&mut cluster, 2);
    cluster.pass(5);
    assert!(cluster.try_write(1, &key, Some("refused"), None).is_err());
    mount(&mut cluster, volume);
    cluster.finish_move();
    cluster.pass(2);
    assert_eq!(cluster.read(2, &key), ["v"]);
}

#[test]
fn an_accepted_loss_does_not_cover_the_next_one() {
    let mut cluster = Cluster::new(3, 3, eventual(1, 1, 1));
    unmount(&mut cluster, 1);
    cluster.publish(cluster.layout.accept_loss());
    unmount(&mut cluster, 2);
    assert!(cluster.status(3).lacks_sources);
}

#[test]
fn volumes_that_were_given_up_are_no_sources_after_a_further_loss() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    let given_up = [2, 3].map(|node| unmount(&mut cluster, node));
    cluster.publish(cluster.layout.accept_loss());
    cluster.add(1, "k", "v");
    let last = unmount(&mut cluster, 1);
    given_up.into_iter().for_each(|volume| mount(&mut cluster, volume));
    assert!(cluster.status(2).lacks_sources && cluster.try_read(2, "k").is_err());
    mount(&mut cluster, last);
    cluster.publish(cluster.layout.accept_loss());
    cluster.finish_move();
    assert_eq!(cluster.read(2, "k"), ["v"]);
}

#[test]
fn a_returned_volume_has_a_last_copy_before_the_layout_names_it() {
    let mut cluster = Cluster::new(3, 3, eventual(3, 1, 1));
    cluster.partition(&[3]);
    cluster.add(3, "k", "only");
    let (_, disk, records) = unmount(&mut cluster, 3);
    (cluster.node(3).config.disk, cluster.node(3).disk) = (disk, records);
    cluster.restart(3);
    cluster.publish(cluster.layout.clone());
    assert!(cluster.status(3).has_last_copy);
}

#[test]
fn an_older_copy_that_starts_during_a_move_revives_no_key() {
    for replication in [quorum(3, 2, 2), eventual(3, 1, 1)] {
        let mut cluster = Cluster::new(4, 3, replication);
        cluster.add(1, "k", "deleted");
        let copy = cluster.node(3).disk.clone();
        cluster.delete(1, "k");
        cluster.pass(10);
        cluster.crash(3);
        follow_disks(&mut cluster);
        [1, 2, 4].into_iter().for_each(|node| cluster.restart(node));
        cluster.node(3).disk = copy;
        // It writes before it has received anything.
        cluster.dropped.push((ANY, 3, ""));
        cluster.restart(3);
        cluster.submit(3, QuorumCommand::SetLayout(cluster.layout.clone()));
        cluster.begin_write(3, "k", None, Some(&Default::default()));
        cluster.pass(1);
        cluster.heal();
        cluster.pass(30);
        assert_eq!(cluster.each(|status| status.is_older_copy.into()), [0, 0, 1, 0]);
        assert_eq!(cluster.each(|status| status.keys + status.hints), [0; 4]);
    }
}

#[test]
fn an_older_copy_is_noticed_after_a_move_that_ended_before_any_peer_reached_it() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    cluster.add(1, "k", "deleted");
    let copy = (3, StoreId(3), cluster.node(3).disk.clone());
    cluster.delete(1, "k");
    cluster.pass(10);
    cluster.partition(&[3]);
    mount(&mut cluster, copy);
    cluster.finish_move();
    cluster.heal();
    cluster.pass(30);
    assert_eq!(cluster.each(|status| status.keys), [0; 3]);
}

#[test]
fn a_write_that_a_replica_missed_is_a_last_copy_until_that_one_has_caught_up() {
    let mut cluster = Cluster::new(2, 2, eventual(2, 1, 1));
    cluster.crash(2);
    cluster.add(1, "k", "v");
    cluster.stop_comparisons();
    cluster.restart(2);
    cluster.pass(5);
    assert!(cluster.status(1).has_last_copy && !cluster.status(2).has_caught_up);
    cluster.heal();
    cluster.pass(3);
    assert!(!cluster.status(1).has_last_copy && cluster.status(2).has_caught_up);
}
