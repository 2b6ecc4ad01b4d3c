//! Snapshots: taken, sent, taken over, and refused.

use std::time::Duration;

use bytes::Bytes;

use crate::log::{Position, SnapshotMeta};
use crate::protocol::Input;
use crate::raft::Voice;
use crate::raft::tests::harness::{Cluster, founding, n};
use crate::raft::{AppendResult, Command, Config, Epoch, Event, Message, Rejection, Reply};
use crate::types::{LogIndex, LogTime, Term};

/// Snapshots every ten entries, of which two are kept.
fn eager(config: Config) -> Config {
    Config { snapshot_entries: 10, keep_entries: 2, ..config }
}

fn fill(cluster: &mut Cluster, leader: u64, count: usize) {
    for i in 0..count {
        cluster.propose(leader, &format!("{i}"));
        cluster.settle();
    }
}

fn meta(index: u64, term: u64) -> SnapshotMeta {
    let configuration = founding([n(1), n(2), n(3)]).encode();
    SnapshotMeta { index: LogIndex(index), term: Term(term), time: LogTime(1), configuration }
}

/// Hands a snapshot to a node as its driver would.
fn receive(cluster: &mut Cluster, from: u64, to: u64, term: u64, meta: &SnapshotMeta) {
    let state = vec![Bytes::new(); meta.index.0 as usize];
    cluster.node(to).received.insert(n(from), (meta.clone(), state));
    let message = Message::Snapshot { leader: n(1), term: Term(term), epoch: Epoch(1) };
    cluster
        .input(to, Input::SnapshotReceived { from: n(from), message: Box::new(message), meta: meta.clone() });
}

fn results(cluster: &Cluster, from: u64) -> Vec<AppendResult> {
    let of = |(f, _, m): &(_, _, Message)| match m {
        Message::AppendReply { result, .. } if *f == n(from) => Some(*result),
        _ => None,
    };
    cluster.seen.iter().filter_map(of).collect()
}

#[test]
fn the_log_is_compacted_by_policy_and_a_tail_is_kept() {
    let mut cluster = Cluster::with(3, eager).elect(1);
    fill(&mut cluster, 1, 35);
    let status = cluster.raft(1).status();
    assert!(status.snapshot_index >= LogIndex(30), "{status:?}");
    assert_eq!(status.first_index.0, status.snapshot_index.0 - 1);
    let first_on_disk = *cluster.node(1).disk.entries.first_key_value().expect("a tail").0;
    assert_eq!(first_on_disk, status.first_index);
}

#[test]
fn of_large_entries_fewer_are_kept() {
    let bounded =
        |config| Config { snapshot_entries: 40, keep_entries: 1_000, keep_bytes: 8 << 10, ..config };
    let mut cluster = Cluster::with(3, bounded).elect(1);
    let large = "x".repeat(1 << 10);
    for _ in 0..50 {
        cluster.propose(1, &large);
        cluster.settle();
    }
    let status = cluster.raft(1).status();
    let kept = (status.snapshot_index.0 + 1).saturating_sub(status.first_index.0);
    assert!(status.snapshot_index > LogIndex::ZERO && kept <= 8, "{kept} KiB kept");
    fill(&mut cluster, 1, 50);
    let status = cluster.raft(1).status();
    let kept = (status.snapshot_index.0 + 1).saturating_sub(status.first_index.0);
    assert!(kept > 20, "of small ones there are more: {kept}");
}

#[test]
fn the_log_of_a_small_state_stays_short() {
    // The entries after the last snapshot, and all in the log.
    let entries_after = |state_bytes| {
        let short = |config| Config {
            snapshot_bytes: 1 << 20,
            keep_entries: 1_000,
            keep_bytes: 1 << 20,
            short_log_bytes: 8 << 10,
            ..config
        };
        let mut cluster = Cluster::with(3, short).elect(1);
        cluster.node(1).snapshot_bytes = state_bytes;
        for _ in 0..100 {
            cluster.propose(1, &"x".repeat(1 << 10));
            cluster.settle();
        }
        let status = cluster.raft(1).status();
        [status.snapshot_index, status.first_index].map(|index| status.applied.0 - index.0)
    };
    assert!(matches!(entries_after(100), [0..8, 0..=16]));
    assert!(matches!(entries_after(2 << 10), [0..32, 17..=64]));
    assert!(matches!(entries_after(64 << 10), [90..=110, 90..=110]));
    assert!(matches!(entries_after(0), [0..8, 90..=110]), "its size is not known");
}

#[test]
fn for_want_of_room_what_is_kept_goes_and_then_what_a_snapshot_can_free() {
    let rare = |config| Config { snapshot_entries: 20, keep_entries: 1_000, keep_bytes: 1 << 20, ..config };
    let mut cluster = Cluster::with(3, rare).elect(1);
    fill(&mut cluster, 1, 25);
    let before = cluster.raft(1).status();
    assert!(before.first_index == LogIndex(1) && before.snapshot_index > LogIndex::ZERO, "{before:?}");
    cluster.input(1, Input::Space { available: false });
    cluster.settle();
    let status = cluster.raft(1).status();
    let expected = (before.snapshot_index.next(), before.snapshot_index);
    assert_eq!((status.first_index, status.snapshot_index), expected, "that costs nothing");

    // Told again: it was not enough.
    cluster.input(1, Input::Space { available: false });
    cluster.settle();
    let status = cluster.raft(1).status();
    assert_eq!((status.first_index, status.snapshot_index), (status.applied.next(), status.applied));
    cluster.input(1, Input::Space { available: false });
    cluster.input(1, Input::Space { available: true });
    cluster.isolate(3);
    fill(&mut cluster, 1, 25);
    cluster.cut.clear();
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.agreed().len(), 50);
}

#[test]
fn a_snapshot_that_finds_no_room_is_tried_again_when_the_want_is_told_again() {
    let mut cluster = Cluster::led_by(1, 1);
    fill(&mut cluster, 1, 3);
    cluster.node(1).snapshots_slow = true;
    cluster.input(1, Input::Space { available: false });
    cluster.node(1).drop_snapshot_report();
    cluster.input(1, Input::SnapshotFailed);
    cluster.node(1).snapshots_slow = false;
    assert_eq!(cluster.raft(1).status().snapshot_index, LogIndex::ZERO);
    cluster.input(1, Input::Space { available: false });
    cluster.settle();
    let status = cluster.raft(1).status();
    assert_eq!((status.first_index, status.snapshot_index), (status.applied.next(), status.applied));
}

#[test]
fn log_time_alone_makes_a_snapshot_due() {
    let every = Duration::from_secs(10);
    let patient = |config| Config { snapshot_entries: 1 << 40, snapshot_interval: every, ..config };
    let mut cluster = Cluster::with(3, patient).elect(1);
    fill(&mut cluster, 1, 5);
    cluster.run(every + Duration::from_secs(1));
    assert_eq!(cluster.raft(1).status().snapshot_index, LogIndex::ZERO, "nothing was applied since");
    fill(&mut cluster, 1, 1);
    let first = cluster.raft(1).status();
    assert_eq!(first.snapshot_index, first.applied);
    fill(&mut cluster, 1, 20);
    assert_eq!(cluster.raft(1).status().snapshot_index, first.snapshot_index, "no time has passed");
    cluster.run(every);
    fill(&mut cluster, 1, 1);
    assert!(cluster.raft(1).status().snapshot_index > first.snapshot_index);
}

#[test]
fn a_large_state_is_not_written_again_for_a_few_entries() {
    let often = |config| Config { snapshot_entries: 10, ..config };
    let taken = |cluster: &Cluster| cluster.raft(1).status().snapshot_index.0;
    let mut cluster = Cluster::with(1, often);
    cluster.settle();
    cluster.node(1).snapshot_bytes = 1 << 40;
    fill(&mut cluster, 1, 12);
    let first = taken(&cluster);
    assert!(first > 0, "nothing is known of the size before the first one");
    fill(&mut cluster, 1, 95);
    assert_eq!(taken(&cluster), first);
    cluster.node(1).snapshot_bytes = 1;
    fill(&mut cluster, 1, 6);
    let second = taken(&cluster);
    assert!(second >= first + 100, "{second}: however large it is, after ten times as many");
    fill(&mut cluster, 1, 4);
    assert_eq!(taken(&cluster), second);
    fill(&mut cluster, 1, 8);
    assert!(taken(&cluster) > second, "a small one pays at once");
}

#[test]
fn members_replace_a_large_log_at_different_indexes() {
    let large = |config| Config {
        max_entry_bytes: 1 << 20,
        max_inflight_bytes: 1 << 20,
        max_uncommitted_bytes: 1 << 20,
        snapshot_bytes: 24 << 20,
        ..config
    };
    let mut cluster = Cluster::with(3, large).elect(1);
    let command = "x".repeat(256 << 10);
    for _ in 0..97 {
        cluster.propose(1, &command);
        cluster.settle();
    }
    let taken = [1, 2, 3].map(|id| cluster.raft(id).status().snapshot_index.0);
    assert!(taken.iter().all(|index| (72..=98).contains(index)), "{taken:?}");
    assert!(taken[0] != taken[1] && taken[1] != taken[2] && taken[0] != taken[2], "{taken:?}");
}

#[test]
fn rt_39_a_peer_behind_a_compacted_log_gets_a_snapshot_without_any_new_write() {
    let mut cluster = Cluster::with(3, eager).elect(1);
    cluster.isolate(3);
    fill(&mut cluster, 1, 40);
    cluster.node(1).disk.entries.clear();
    let last = cluster.raft(1).log.last();
    cluster.cut.clear();
    cluster.run(Duration::from_secs(2));
    assert_eq!(cluster.raft(3).log.last(), last);
    assert_eq!(cluster.agreed().len(), 40);
    assert!(cluster.node(3).events.iter().any(|e| matches!(e, Event::SnapshotInstalled { .. })));
}

#[test]
fn rt_39_a_leader_that_restarted_with_nothing_but_a_snapshot_brings_a_peer_up() {
    let keep_none = |c| Config { keep_entries: 0, ..eager(c) };
    let mut cluster = Cluster::with(3, keep_none).elect(1);
    cluster.isolate(3);
    fill(&mut cluster, 1, 30);
    for id in [1, 2] {
        let token = cluster.command(id, Command::Snapshot);
        cluster.settle();
        assert!(matches!(cluster.reply(id, token), Some(Reply::SnapshotTaken { .. })));
        cluster.restart(id);
    }
    cluster.cut.clear();
    let leader = cluster.run_until_led();
    cluster.run(Duration::from_secs(1));
    assert_ne!(leader, 3);
    assert_eq!(cluster.agreed().len(), 30);
}

#[test]
fn rt_40_a_trigger_met_while_a_snapshot_is_written_fires_afterwards() {
    let mut cluster = Cluster::with(1, eager);
    cluster.settle();
    cluster.node(1).snapshots_slow = true;
    fill(&mut cluster, 1, 50);
    assert_eq!(cluster.raft(1).status().snapshot_index, LogIndex::ZERO);
    let asked = cluster.command(1, Command::Snapshot);
    cluster.node(1).snapshots_slow = false;
    cluster.sync(1);
    let status = cluster.raft(1).status();
    assert_eq!(status.snapshot_index, status.applied, "the second one contains the rest");
    assert_eq!(cluster.reply(1, asked), Some(&Reply::SnapshotTaken { index: status.applied }));
}

#[test]
fn a_snapshot_that_fails_is_refused_and_tried_again_later() {
    let mut cluster = Cluster::led_by(1, 1);
    cluster.node(1).snapshots_slow = true;
    fill(&mut cluster, 1, 3);
    let token = cluster.command(1, Command::Snapshot);
    cluster.node(1).drop_snapshot_report();
    cluster.input(1, Input::SnapshotFailed);
    assert_eq!(cluster.refusal(1, token), Some(crate::raft::Refusal::SnapshotFailed));
    cluster.node(1).snapshots_slow = false;
    let token = cluster.command(1, Command::Snapshot);
    cluster.settle();
    assert!(matches!(cluster.reply(1, token), Some(Reply::SnapshotTaken { .. })));
}

#[test]
fn rt_41_a_snapshot_of_a_past_leader_is_dropped() {
    let mut cluster = Cluster::led_by(3, 1);
    cluster.deliver(
        2,
        3,
        Message::Vote {
            term: Term(8),
            last: Position { term: Term(9), index: LogIndex(9) },
            transfer: true,
            voice: Voice::default(),
        },
    );
    let before = cluster.raft(3).status();
    cluster.seen.clear();
    receive(&mut cluster, 1, 3, 1, &meta(50, 1));
    assert_eq!(cluster.raft(3).status(), before);
    assert!(cluster.node(3).received.is_empty(), "it is dropped, not kept");
    assert_eq!(results(&cluster, 3), [AppendResult::Stale]);
}

#[test]
fn rt_41_a_transfer_that_ends_after_a_re_election_moves_nothing() {
    let mut cluster = Cluster::led_by(3, 1);
    let before = cluster.raft(1).status();
    cluster.input(1, Input::SnapshotSent { to: n(3), index: LogIndex(99), delivered: true });
    cluster.input(1, Input::SnapshotSent { to: n(3), index: LogIndex(99), delivered: false });
    assert_eq!(cluster.raft(1).status(), before);
    let token = cluster.propose(1, "a");
    cluster.run(Duration::from_millis(130));
    assert!(matches!(cluster.reply(1, token), Some(Reply::Applied { .. })));
    assert_eq!(cluster.agreed(), ["a"]);
}

#[test]
fn rt_20_a_snapshot_replaces_an_uncommitted_tail_that_contradicts_it() {
    let mut cluster = Cluster::new(3);
    let tail = |index| crate::log::Entry {
        term: Term(1),
        index: LogIndex(index),
        time: LogTime(0),
        body: crate::log::Body::Noop,
    };
    let entries = (1..=9).map(tail).collect();
    let message = Message::Append {
        term: Term(1),
        epoch: Epoch(1),
        previous: Position::START,
        commit: LogIndex(2),
        entries,
    };
    cluster.deliver(1, 3, message);
    receive(&mut cluster, 2, 3, 2, &meta(5, 2));
    let status = cluster.raft(3).status();
    assert_eq!((status.last_index, status.commit, status.applied), (LogIndex(5), LogIndex(5), LogIndex(5)));
    assert_eq!(cluster.raft(3).log.last(), Position { term: Term(2), index: LogIndex(5) });
    assert!(cluster.node(3).disk.entries.is_empty());
    // The one that arrives late, behind what is committed, changes nothing; whatever it says of the past.
    receive(&mut cluster, 2, 3, 2, &meta(4, 1));
    assert_eq!(cluster.raft(3).status(), status);
    assert_eq!(results(&cluster, 3).last(), Some(&AppendResult::Matched(LogIndex(5))));
}

#[test]
fn rt_20_a_snapshot_that_contradicts_a_committed_entry_is_refused() {
    let mut cluster = Cluster::new(3).elect(1);
    fill(&mut cluster, 1, 6);
    let (status, answers) = (cluster.raft(3).status(), results(&cluster, 3).len());
    let held = cluster.raft(3).term_at(LogIndex(4));
    receive(&mut cluster, 2, 3, status.term.0, &meta(4, 0));
    assert_eq!((cluster.raft(3).status(), cluster.raft(3).term_at(LogIndex(4))), (status, held));
    assert_eq!(results(&cluster, 3).len(), answers, "nothing of it is agreed to");
    let accused = Event::Rejected { from: n(2), reason: Rejection::ContradictsCommit };
    assert!(cluster.node(3).events.contains(&accused));
}

#[test]
fn rt_42_a_snapshot_of_entries_that_are_held_only_commits_them() {
    let mut cluster = Cluster::new(3);
    let entry = |index| crate::log::Entry {
        term: Term(1),
        index: LogIndex(index),
        time: LogTime(0),
        body: crate::log::Body::Noop,
    };
    let entries: Vec<_> = (1..=9).map(entry).collect();
    let previous = Position::START;
    let append = Message::Append {
        term: Term(1),
        epoch: Epoch(1),
        previous,
        commit: LogIndex(0),
        entries: entries.into(),
    };
    cluster.deliver(1, 3, append);
    receive(&mut cluster, 1, 3, 1, &meta(5, 1));
    let status = cluster.raft(3).status();
    assert_eq!((status.last_index, status.commit, status.applied), (LogIndex(9), LogIndex(5), LogIndex(5)));
    assert_eq!(status.snapshot_index, LogIndex::ZERO);
}

#[test]
fn rt_42_a_peer_that_takes_no_snapshot_holds_nobody_up() {
    let mut cluster = Cluster::with(3, eager).elect(1);
    cluster.node(3).down = true;
    fill(&mut cluster, 1, 30);
    cluster.run(Duration::from_secs(1));
    let token = cluster.propose(1, "on");
    cluster.settle();
    assert!(matches!(cluster.reply(1, token), Some(Reply::Applied { .. })));
    cluster.restart(3);
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.agreed().len(), 31);
}

#[test]
fn entries_after_a_snapshot_are_taken_while_it_is_being_installed() {
    let mut cluster = Cluster::with(3, eager).elect(1);
    cluster.isolate(3);
    fill(&mut cluster, 1, 30);
    cluster.cut.clear();
    cluster.node(3).stalled = true;
    cluster.run(Duration::from_millis(200));
    let before = cluster.raft(1).status().match_index[&n(3)];
    fill(&mut cluster, 1, 5);
    assert_eq!(
        cluster.raft(1).status().match_index[&n(3)],
        before,
        "nothing is acknowledged before it is durable"
    );
    cluster.sync(3);
    cluster.run(Duration::from_millis(500));
    assert_eq!(cluster.agreed().len(), 35);
}

#[test]
fn a_snapshot_with_an_unreadable_configuration_is_reported_and_dropped() {
    let mut cluster = Cluster::new(3);
    let meta = SnapshotMeta { configuration: Bytes::from_static(b"\x09nonsense"), ..meta(5, 1) };
    receive(&mut cluster, 1, 3, 1, &meta);
    assert_eq!(cluster.raft(3).status().last_index, LogIndex::ZERO);
    assert!(cluster.node(3).received.is_empty());
    let rejected = Event::Rejected { from: n(1), reason: Rejection::BadSnapshot };
    assert!(cluster.node(3).events.contains(&rejected));
}

/// Lets the leader take eight snapshots of a mebibyte.
fn take_large_snapshots(cluster: &mut Cluster) {
    cluster.node(1).snapshot_bytes = 1 << 20;
    for _ in 0..8 {
        fill(cluster, 1, 5);
        cluster.command(1, Command::Snapshot);
        cluster.settle();
    }
}

/// Node 3 has yet to store a snapshot, and large ones have followed it.
fn with_slow_receiver() -> Cluster {
    let mut cluster = Cluster::with(3, eager).elect(1);
    cluster.isolate(3);
    fill(&mut cluster, 1, 30);
    cluster.cut.clear();
    cluster.node(3).stalled = true;
    cluster.run(Duration::from_millis(500));
    take_large_snapshots(&mut cluster);
    cluster
}

#[test]
fn a_large_snapshot_keeps_the_log_of_a_silent_receiver_for_a_minute() {
    let mut cluster = with_slow_receiver();
    cluster.isolate(3);
    for (seconds, is_kept) in [(50, true), (15, false)] {
        cluster.run(Duration::from_secs(seconds));
        assert_eq!(cluster.raft(1).status().first_index < LogIndex(40), is_kept);
    }
}

#[test]
fn a_large_snapshot_is_sent_once_however_many_follow_it() {
    let mut cluster = with_slow_receiver();
    cluster.sync(3);
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.agreed().len(), 70);
    let installed = cluster.node(3).events.iter().filter(|it| matches!(it, Event::SnapshotInstalled { .. }));
    assert_eq!(installed.count(), 1);
    assert!(cluster.raft(1).status().first_index > LogIndex(60), "the log is compacted afterwards");
}

#[test]
fn a_large_snapshot_keeps_the_log_of_a_peer_until_that_is_silent_or_too_far_behind() {
    for (silence_ms, large_entries, is_kept) in [(0, 50, true), (0, 70, false), (1_000, 0, false)] {
        let mut cluster = Cluster::with(3, eager).elect(1);
        cluster.isolate(3);
        take_large_snapshots(&mut cluster);
        for _ in 0..large_entries {
            cluster.propose(1, &"x".repeat(32 << 10));
            cluster.settle();
        }
        cluster.command(1, Command::Snapshot);
        cluster.run(Duration::from_millis(silence_ms));
        let first = cluster.raft(1).status().first_index;
        assert_eq!(first < LogIndex(5), is_kept, "{silence_ms} ms, {large_entries} entries: {first:?}");
    }
}
