//! The pin of the log: what it keeps, and what overrides it.

use std::time::Duration;

use crate::protocol::Input;
use crate::raft::tests::harness::Cluster;
use crate::raft::{Config, LogPin};
use crate::types::LogIndex;

const ENTRY_BYTES: usize = 1 << 10;

/// Three nodes that take a snapshot every ten entries, and keep two.
fn cluster() -> Cluster {
    Cluster::with(3, |config| Config { snapshot_entries: 10, keep_entries: 2, ..config }).elect(1)
}

fn pin_after(after: u64) -> LogPin {
    LogPin { after: LogIndex(after), bytes_max: u64::MAX, ..LogPin::default() }
}

fn set_pin(cluster: &mut Cluster, id: u64, pin: Option<LogPin>) {
    cluster.node(id).core.machine.pin_log(pin);
    cluster.input(id, Input::Timeout);
    cluster.settle();
}

fn fill(cluster: &mut Cluster, count: usize) {
    for _ in 0..count {
        cluster.propose(1, &"x".repeat(ENTRY_BYTES));
        cluster.settle();
    }
}

fn first_on_disk(cluster: &mut Cluster, id: u64) -> u64 {
    let next = cluster.raft(id).status().last_index.next();
    cluster.node(id).disk.entries.first_key_value().map_or(next, |(index, _)| *index).0
}

#[test]
fn leader_and_follower_keep_the_log_until_the_pin_moves_or_goes() {
    let mut cluster = cluster();
    for id in [1, 2] {
        set_pin(&mut cluster, id, Some(pin_after(5)));
    }
    fill(&mut cluster, 45);
    assert!(first_on_disk(&mut cluster, 3) > 30, "it has no pin");
    for id in [1, 2] {
        assert_eq!(first_on_disk(&mut cluster, id), 6);
        set_pin(&mut cluster, id, Some(pin_after(20)));
        assert_eq!(first_on_disk(&mut cluster, id), 21);
        set_pin(&mut cluster, id, None);
        assert!(first_on_disk(&mut cluster, id) >= cluster.raft(id).status().snapshot_index.0 - 1);
    }
}

#[test]
fn the_bound_holds_across_restarts() {
    let mut cluster = cluster();
    let mut longest = 0;
    for _ in 0..8 {
        cluster.restart(2);
        let found = pin_after(first_on_disk(&mut cluster, 2) - 1);
        set_pin(&mut cluster, 2, Some(LogPin { bytes_max: 60 * ENTRY_BYTES as u64, ..found }));
        cluster.run(Duration::from_millis(500));
        fill(&mut cluster, 25);
        longest = longest.max(cluster.node(2).disk.entries.len());
    }
    assert!((35..=75).contains(&longest), "{longest} entries");
}

#[test]
fn a_full_disk_overrides_the_pin() {
    let mut cluster = cluster();
    set_pin(&mut cluster, 2, Some(pin_after(0)));
    fill(&mut cluster, 25);
    assert_eq!(first_on_disk(&mut cluster, 2), 1);
    let snapshot = cluster.raft(2).status().snapshot_index;
    cluster.input(2, Input::Space { available: false });
    cluster.settle();
    assert_eq!(first_on_disk(&mut cluster, 2), snapshot.0 + 1);
}

#[test]
fn a_purge_drops_its_entries_and_no_later_ones() {
    let mut cluster = cluster();
    set_pin(&mut cluster, 1, Some(pin_after(0)));
    fill(&mut cluster, 35);
    set_pin(&mut cluster, 1, Some(LogPin { purged: LogIndex(12), ..pin_after(0) }));
    assert_eq!(first_on_disk(&mut cluster, 1), 13);
    set_pin(&mut cluster, 1, Some(LogPin { purged: LogIndex(1_000), ..pin_after(0) }));
    assert_eq!(first_on_disk(&mut cluster, 1), cluster.raft(1).status().snapshot_index.0 + 1);
}
