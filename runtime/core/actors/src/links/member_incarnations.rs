//! The members of the cluster as this node last learned them, each by its present incarnation.
//!
//! Empty on a node without membership. Whether a member can be reached is no part of it.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use synod_transport::PeerName;
use tokio::sync::Notify;

use super::dead_incarnations::DeadIncarnations;

/// The members.
#[derive(Default)]
pub(crate) struct MemberIncarnations {
    state: RwLock<State>,
    /// Told of each new view.
    changed: Notify,
}

#[derive(Default)]
struct State {
    members: BTreeMap<PeerName, u64>,
    /// Incarnations that were members and no longer are.
    removed: DeadIncarnations,
}

impl MemberIncarnations {
    /// The present incarnation of a member.
    pub(crate) fn incarnation_of(&self, name: &PeerName) -> Option<u64> {
        self.state.read().members.get(name).copied()
    }

    /// The members that are missing from the next view, or stand there with another incarnation.
    pub(crate) fn removed_by(&self, next: &BTreeMap<PeerName, u64>) -> Vec<(PeerName, u64)> {
        let state = self.state.read();
        let removed =
            state.members.iter().filter(|(name, incarnation)| next.get(*name) != Some(*incarnation));
        removed.map(|(name, incarnation)| (name.clone(), *incarnation)).collect()
    }

    /// Replaces the view.
    pub(crate) fn replace(&self, next: BTreeMap<PeerName, u64>) {
        let removed = self.removed_by(&next);
        {
            let mut state = self.state.write();
            removed.iter().for_each(|(name, incarnation)| state.removed.insert(name, *incarnation));
            state.members = next;
        }
        self.changed.notify_waiters();
    }

    /// Completes when this incarnation was a member and no longer is.
    pub(crate) async fn until_removed(&self, name: &PeerName, incarnation: u64) {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            // Registered before the look, so that a view that comes in between is not missed.
            changed.as_mut().enable();
            if self.state.read().removed.hold(name, incarnation) {
                return;
            }
            changed.await;
        }
    }
}
