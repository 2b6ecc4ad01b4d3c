//! Log time across sleep, failovers and restarts: it loses little, and never runs ahead.

use std::time::Duration;

use super::harness::{Cluster, n};
use crate::protocol::Input;
use crate::raft::Config;
use crate::types::Timestamp;

const SLEEP: Option<Duration> = Some(Duration::from_millis(500));

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A group whose application waits for so long, and the moment at which its log time was zero.
fn waiting(voters: u64, hibernate_after: Option<Duration>, wait: Option<Duration>) -> (Cluster, Timestamp) {
    let mut cluster = Cluster::with(voters, |config| Config { hibernate_after, ..config }).elect(1);
    let time = cluster.raft(1).log_time(cluster.now);
    cluster.node(1).wake = wait.map(|wait| time.after(wait));
    cluster.propose(1, "timer");
    let zero = Timestamp(cluster.now.0 - time.0);
    (cluster, zero)
}

/// By how much the next leader's log time is behind.
fn lost(cluster: &mut Cluster, zero: Timestamp) -> Duration {
    let leader = cluster.run_until_led();
    let time = cluster.raft(leader).log_time(cluster.now);
    cluster.now.since(zero).checked_sub(Duration::from_nanos(time.0)).expect("log time is not ahead")
}

#[test]
fn the_time_that_a_group_slept_counts_after_its_leader_dies() {
    let (mut cluster, zero) = waiting(3, SLEEP, None);
    cluster.run(seconds(25));
    cluster.node(1).down = true;
    let killed = cluster.now;
    cluster.run(cluster.configs().election_timeout);
    cluster.input(2, Input::Suspected { peer: n(1) });
    cluster.input(3, Input::Suspected { peer: n(1) });
    let lost = lost(&mut cluster, zero);
    assert!(lost <= cluster.now.since(killed), "{lost:?}");
}

#[test]
fn a_restart_of_all_nodes_loses_one_interval_at_most() {
    for (voters, sleep, wait, interval) in
        [(1, None, 20, 1), (3, None, 86_400, 1), (3, SLEEP, 40, 1), (3, SLEEP, 300, 5)]
    {
        let (mut cluster, zero) = waiting(voters, sleep, Some(seconds(wait)));
        cluster.run(seconds(17));
        let restarted = cluster.now;
        (1..=voters).for_each(|node| cluster.restart(node));
        let lost = lost(&mut cluster, zero);
        assert!(lost <= cluster.now.since(restarted) + seconds(interval), "{voters}, {wait}: {lost:?}");
    }
}

#[test]
fn a_group_appends_few_entries_for_the_time() {
    for (sleep, wait, entries) in
        [(None, None, 0), (None, Some(seconds(3)), 3), (SLEEP, Some(seconds(86_400)), 1)]
    {
        let (mut cluster, _) = waiting(3, sleep, wait);
        let before = cluster.raft(1).status().last_index.0;
        cluster.run(seconds(35));
        assert_eq!(cluster.raft(1).status().last_index.0 - before, entries, "{wait:?}");
        assert_eq!(cluster.raft(1).is_asleep(), sleep.is_some());
    }
}
