//! The ownership lease, which decides the keys that a node may serve now. No two nodes serve a key at the same time.
//!
//! A node serves under a roster for one lease after it asked for that roster. It serves keys that it has gained only when the roster is
//! *settled*: all hosts have adopted it, or all leases under earlier rosters have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::roster::Roster;
use crate::types::{Incarnation, NodeId, Timestamp};

/// How long a read of the roster lets a node serve its keys. It is the same on all nodes.
pub const OWNER_LEASE: Duration = Duration::from_secs(3);
/// How long others wait for the end of a lease. Clock rates may differ by a tenth.
const LEASE_WAIT: Duration = Duration::from_millis(3_300);
/// Maximum number of earlier placements that are remembered.
const PLACEMENTS_MAX: usize = 16;

/// The owner of each key among some hosts. It has to be a consistent hash: each key ranks all nodes in a fixed order.
pub type OwnerOfKey = Arc<dyn Fn(&[u8]) -> NodeId + Send + Sync>;

pub(super) struct OwnershipLease {
    id: NodeId,
    pub(super) incarnation: Incarnation,
    pub(super) roster: Roster,
    /// `None` while this process is no host.
    placement: Option<OwnerOfKey>,
    lease_ends: Timestamp,
    settles: Timestamp,
    /// Hosts that may still serve under an earlier roster.
    behind: BTreeSet<NodeId>,
    /// The placements since the last settled roster, by their hosts. Empty if they are not known.
    earlier: BTreeMap<Vec<NodeId>, OwnerOfKey>,
}

impl OwnershipLease {
    pub(super) fn new(id: NodeId) -> Self {
        Self {
            id,
            incarnation: Incarnation::ZERO,
            roster: Roster::default(),
            placement: None,
            lease_ends: Timestamp::ZERO,
            settles: Timestamp::NEVER,
            behind: BTreeSet::new(),
            earlier: BTreeMap::new(),
        }
    }

    /// Takes a later roster. Returns whether keys that this node owns under both rosters had no other owner in between.
    pub(super) fn adopt(
        &mut self,
        now: Timestamp,
        roster: Roster,
        place: impl FnOnce(&Roster) -> OwnerOfKey,
    ) -> bool {
        let is_unbroken = roster.horizon <= self.roster.epoch && roster.has_since(self.id, self.roster.epoch);
        let was_settled = self.is_settled(now);
        if was_settled {
            self.earlier.clear();
        }
        if let Some(placement) = self.placement.take().filter(|_| was_settled || !self.earlier.is_empty()) {
            self.earlier.insert(self.roster.hosts.keys().copied().collect(), placement);
        }
        if !is_unbroken || self.earlier.len() > PLACEMENTS_MAX {
            self.earlier.clear();
        }
        let is_host = roster.hosts.get(&self.id).is_some_and(|host| host.incarnation == self.incarnation);
        self.placement = is_host.then(|| place(&roster));
        self.settles = now.after(LEASE_WAIT);
        self.behind = roster.hosts.keys().copied().filter(|node| *node != self.id).collect();
        self.roster = roster;
        is_unbroken
    }

    /// The roster was current at some time after `asked`.
    pub(super) fn renew(&mut self, asked: Timestamp) {
        self.lease_ends = self.lease_ends.max(asked.after(OWNER_LEASE));
    }

    /// A host has adopted the present roster.
    pub(super) fn acknowledge(&mut self, host: NodeId) {
        self.behind.remove(&host);
    }

    pub(super) fn resign(&mut self) {
        self.placement = None;
    }

    pub(super) const fn is_host(&self) -> bool {
        self.placement.is_some()
    }

    pub(super) fn owner(&self, key: &[u8]) -> Option<NodeId> {
        self.placement.as_ref().map(|placement| placement(key))
    }

    pub(super) fn has_lease(&self, now: Timestamp) -> bool {
        self.is_host() && now < self.lease_ends
    }

    pub(super) fn is_settled(&self, now: Timestamp) -> bool {
        now >= self.settles || (self.behind.is_empty() && !self.roster.has_expelled)
    }

    pub(super) fn serves(&self, now: Timestamp, key: &[u8]) -> bool {
        let is_kept = || !self.earlier.is_empty() && self.earlier.values().all(|owner| owner(key) == self.id);
        self.has_lease(now) && self.owner(key) == Some(self.id) && (self.is_settled(now) || is_kept())
    }
}
