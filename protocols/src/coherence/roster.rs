//! The nodes that host a cache. They change this value by compare-and-set, so all of them see one sequence of rosters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::{Incarnation, NodeId, number};

/// Maximum number of hosts of one cache. Each pings all others.
pub const HOSTS_MAX: usize = 256;

number!(
    /// Grows with every change of a cache's hosts.
    RosterEpoch,
    "e"
);

/// The hosts of a cache.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The number of this set of hosts.
    pub epoch: RosterEpoch,
    /// The hosts.
    pub hosts: BTreeMap<NodeId, CacheHost>,
    /// The last epoch in which a host joined that has left since. A node that comes from an earlier epoch has missed an owner.
    pub horizon: RosterEpoch,
    /// Whether a host that others removed may still hold its lease.
    pub has_expelled: bool,
    /// The view of the cluster by which the hosts changed last. Nodes with an earlier view change nothing.
    pub view: u64,
}

/// One process that hosts a cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheHost {
    /// The process.
    pub incarnation: Incarnation,
    /// The first epoch with it.
    pub joined: RosterEpoch,
}

impl Roster {
    /// The roster without hosts that are no `members` in this view, and with the `own` process if that is one.
    pub(super) fn revised(
        &self,
        view: u64,
        members: &BTreeMap<NodeId, Incarnation>,
        own: (NodeId, Incarnation),
    ) -> Self {
        let mut next = self.clone();
        if view < self.view {
            return next;
        }
        for (node, host) in &self.hosts {
            if members.get(node) != Some(&host.incarnation) {
                next.remove(*node);
                next.has_expelled = true;
            }
        }
        let (node, incarnation) = own;
        if members.get(&node) == Some(&incarnation) && next.hosts.len() < HOSTS_MAX {
            next.hosts.entry(node).or_insert(CacheHost { incarnation, joined: self.epoch.next() });
        }
        if next.hosts != self.hosts {
            (next.epoch, next.view) = (self.epoch.next(), view);
        }
        next
    }

    /// The roster without a process that has stopped serving. The next owners do not wait for its lease.
    pub(super) fn without(&self, (node, incarnation): (NodeId, Incarnation)) -> Self {
        let mut next = self.clone();
        if self.hosts.get(&node).is_some_and(|host| host.incarnation == incarnation) {
            next.remove(node);
            next.epoch = self.epoch.next();
        }
        next
    }

    /// Whether a node has been a host without a break since this epoch.
    pub(super) fn has_since(&self, node: NodeId, epoch: RosterEpoch) -> bool {
        self.hosts.get(&node).is_some_and(|host| host.joined <= epoch)
    }

    fn remove(&mut self, node: NodeId) {
        if let Some(host) = self.hosts.remove(&node) {
            self.horizon = self.horizon.max(host.joined);
        }
    }
}
