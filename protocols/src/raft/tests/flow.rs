//! Flow: nobody who is slow, be it a peer or the application, makes a leader hold or log without end.

use std::collections::VecDeque;
use std::time::Duration;

use crate::raft::tests::harness::Cluster;
use crate::raft::{Config, Message, Refusal, Reply};
use crate::types::{Outcome, Token};

/// One part in sixteen of what may wait.
fn payload(cluster: &Cluster) -> String {
    "x".repeat(cluster.raft(1).config.max_uncommitted_bytes / 16)
}

fn propose(cluster: &mut Cluster, count: usize) -> Vec<Token> {
    let payload = payload(cluster);
    let one = |_| {
        let token = cluster.propose(1, &payload);
        cluster.run(Duration::from_millis(5));
        token
    };
    (0..count).map(one).collect()
}

#[test]
fn what_is_committed_and_not_applied_is_bounded_too() {
    let mut cluster = Cluster::led_by(3, 1);
    cluster.node(1).app_busy = true;
    let before = cluster.raft(1).status();
    let tokens = propose(&mut cluster, 40);
    let status = cluster.raft(1).status();
    assert!(status.commit > before.commit, "all of it is committed as it comes: {status:?}");
    assert_eq!(status.applied, before.applied, "nothing of it is applied");
    let refused: Vec<_> = tokens.iter().filter_map(|&token| cluster.refusal(1, token)).collect();
    assert_eq!(refused.len(), 40 - 15, "sixteen parts and their overhead do not fit");
    assert!(
        refused.iter().all(|refusal| *refusal == Refusal::Busy && refusal.outcome() == Outcome::NotExecuted)
    );
    let logged = status.last_index.0 - before.last_index.0;
    assert_eq!(logged, 15, "what is refused does not get into the log");
    cluster.node(1).app_busy = false;
    cluster.run(Duration::from_millis(200));
    let token = propose(&mut cluster, 1)[0];
    assert!(matches!(cluster.reply(1, token), Some(Reply::Applied { .. })), "and room comes back");
}

#[test]
fn a_peer_that_hangs_keeps_nothing_in_its_leaders_memory_and_gets_no_more_than_its_window() {
    let eager_to_keep = |config| Config { snapshot_entries: 1 << 40, snapshot_bytes: 1 << 40, ..config };
    let mut cluster = Cluster::with(3, eager_to_keep).elect(1);
    cluster.isolate(3);
    cluster.seen.clear();
    propose(&mut cluster, 200);
    let Config { cache_bytes, max_inflight_bytes, max_append_bytes, .. } = *cluster.raft(1).config;
    let size = payload(&cluster).len() + 48;
    assert!(200 * size > 10 * cache_bytes, "far more than is to be kept was proposed");
    assert!(cluster.raft(1).log.cached_bytes() <= cache_bytes + size);
    let silent = crate::raft::tests::harness::n(3);
    let sent: usize = cluster
        .seen
        .iter()
        .filter(|(_, to, _)| *to == silent)
        .map(|(_, _, message)| match message {
            Message::Append { entries, .. } => entries.iter().map(crate::log::Entry::size).sum(),
            _ => 0,
        })
        .sum();
    assert!(
        sent <= max_inflight_bytes + max_append_bytes.max(size),
        "{sent} bytes sent to a peer that is silent"
    );
    cluster.cut.clear();
    cluster.run(Duration::from_secs(5));
    assert_eq!(cluster.raft(3).log.last(), cluster.raft(1).log.last(), "it is read back from the disk");
}

#[test]
fn a_link_that_queues_less_than_the_window_carries_a_backlog_about_once() {
    const BACKLOG: usize = 256;
    const QUEUED_MAX: usize = 20;
    // The window has 32 appends of one entry each.
    let wide = |config| Config {
        snapshot_entries: 1 << 40,
        snapshot_bytes: 1 << 40,
        max_append_entries: 1,
        max_entry_bytes: 128 << 10,
        max_uncommitted_bytes: 1 << 20,
        max_inflight_appends: 64,
        max_inflight_bytes: 2 << 20,
        ..config
    };
    let mut cluster = Cluster::with(3, wide).elect(1);
    cluster.isolate(3);
    propose(&mut cluster, BACKLOG);
    cluster.cut.clear();
    let (mut queue, mut carried) = (VecDeque::new(), 0);
    for _ in 0..4 * BACKLOG {
        while cluster.flush() || !cluster.wire.is_empty() {
            let Some((from, to, message)) = cluster.wire.pop_front() else { continue };
            if (from.0, to.0) != (1, 3) {
                cluster.deliver(from.0, to.0, message);
            } else if queue.len() < QUEUED_MAX {
                queue.push_back(message);
            }
        }
        if let Some(message) = queue.pop_front() {
            if let Message::Append { entries, .. } = &message {
                carried += entries.len();
            }
            cluster.deliver(1, 3, message);
        }
        cluster.now = cluster.now.after(Duration::from_millis(1));
    }
    assert_eq!(cluster.raft(3).log.last(), cluster.raft(1).log.last());
    assert!((BACKLOG..BACKLOG * 5 / 4).contains(&carried), "{carried} entries");
}

#[test]
fn a_word_in_between_makes_nobody_wait_for_two_intervals() {
    const STEP: Duration = Duration::from_millis(1);
    let mut cluster = Cluster::led_by(3, 1);
    let interval = cluster.raft(1).config.heartbeat_interval;
    let steps = (interval.as_millis() / STEP.as_millis()) as usize;
    let (mut silence, mut longest) = (Duration::ZERO, Duration::ZERO);
    // One proposal every other interval, each at another moment of it.
    for step in 0..4 * steps * steps {
        if step % (2 * steps + 1) == 0 {
            cluster.propose(1, "x");
        }
        cluster.seen.clear();
        cluster.run(STEP);
        let is_spoken_to = cluster.seen.iter().any(|(_, to, _)| *to == crate::raft::tests::harness::n(3));
        silence = if is_spoken_to { Duration::ZERO } else { silence + STEP };
        longest = longest.max(silence);
    }
    assert!(longest <= interval * 3 / 2 + STEP, "silent for {longest:?}, with an interval of {interval:?}");
}
