//! Decides whether a node can serve: it knows a leader and has caught up. A witness only forwards requests, so it needs only a leader.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::backend::status::{Role, Status};

/// Whether the node has ever caught up with what was committed when it asked. Busy nodes are always a little behind, so this is
/// asked once.
#[derive(Default)]
pub(crate) struct CaughtUp {
    once: AtomicBool,
    /// Whether `/readyz` has ever passed.
    pub(crate) was_ready: AtomicBool,
}

impl CaughtUp {
    /// Why a node that stands so cannot serve, as far as it knows itself.
    pub(crate) fn missing(&self, status: &Status) -> Option<String> {
        if status.leader.is_none() {
            let reason = if status.disk_full { ", and this node's disk is full" } else { "" };
            return Some(format!("no leader is known{reason}"));
        }
        if status.role == Role::Witness {
            return None;
        }
        let is_behind = status.applied_index == 0 || status.applied_index < status.commit_index;
        let behind = || format!("applied {} of {} entries", status.applied_index, status.commit_index);
        (is_behind && !self.is_known()).then(behind)
    }

    /// Whether it was seen to have caught up with the leader.
    pub(crate) fn is_known(&self) -> bool {
        self.once.load(Ordering::Relaxed)
    }

    /// It has caught up with the leader.
    pub(crate) fn know(&self) {
        self.once.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(leader: Option<&str>, commit: u64, applied: u64) -> Status {
        Status {
            node: "node-1".into(),
            cluster: "test".into(),
            pid: 1,
            role: Role::Follower,
            leader: leader.map(str::to_owned),
            term: 1,
            commit_index: commit,
            applied_index: applied,
            members: vec!["node-1".into()],
            disk_full: false,
            set_aside: Vec::new(),
            uncounted: Vec::new(),
            uptime_ms: 1,
            links: Vec::new(),
        }
    }

    #[test]
    fn a_node_is_ready_once_it_has_caught_up_and_while_it_knows_a_leader() {
        let caught_up = CaughtUp::default();
        assert!(caught_up.missing(&standing(Some("node-2"), 0, 0)).is_some());
        assert!(caught_up.missing(&standing(Some("node-2"), 9, 8)).is_some());
        assert!(caught_up.missing(&standing(None, 9, 9)).is_some());
        assert_eq!(caught_up.missing(&standing(Some("node-2"), 9, 9)), None);
        assert!(caught_up.missing(&standing(Some("node-2"), 20, 9)).is_some(), "nobody has asked the leader");
        caught_up.know();
        assert_eq!(caught_up.missing(&standing(Some("node-2"), 20, 9)), None);
        assert!(caught_up.missing(&standing(None, 20, 20)).is_some());
    }

    #[test]
    fn a_witness_is_ready_while_it_knows_a_leader_though_it_applies_nothing() {
        let witness = |leader| Status { role: Role::Witness, ..standing(leader, 306, 0) };
        assert_eq!(CaughtUp::default().missing(&witness(Some("node-2"))), None);
        assert!(CaughtUp::default().missing(&witness(None)).is_some());
    }
}
