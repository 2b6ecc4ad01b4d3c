//! Marks in the placement that a shard goes on from one replica, with fields that every release can read.
//!
//! The shard's epoch jumps to a multiple of [`STRIDE`], which no move reaches, and one replica begins its stay there. That number is also the index
//! at which the shard's log goes on. `has_moved` is false if the replica may begin without data.

use std::collections::BTreeSet;

use synod_protocols::NodeId;
use synod_protocols::shard::{MoveReason, Placement, ShardPlace, ShardReplica};

/// The distance between the indexes at which restored groups begin.
pub const STRIDE: u64 = 1 << 40;

/// The only replica of a shard that was recovered and has not moved since.
pub(crate) fn recovered_replica(place: &ShardPlace) -> Option<ShardReplica> {
    let is_recovered = place.epoch != 0 && place.epoch.is_multiple_of(STRIDE);
    place.replicas.iter().copied().find(|replica| is_recovered && replica.since == place.epoch)
}

/// Whether a recovery is decided, and the shard has had no leader since.
pub(crate) fn is_recovering(place: &ShardPlace) -> bool {
    place.moving.is_some() && recovered_replica(place).is_some()
}

/// The decision about one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShardRecovery {
    pub(crate) shard: u32,
    /// The shard's epoch when its replicas were compared.
    pub(crate) epoch: u64,
    /// The node on which it goes on.
    pub(crate) node: NodeId,
    pub(crate) has_data: bool,
    /// Nodes that may have a replica although the placement does not list them.
    pub(crate) members: BTreeSet<NodeId>,
}

impl ShardRecovery {
    /// Gives the shard the epoch `since`, unless it has moved meanwhile. Says whether it did.
    pub(crate) fn enter(&self, placement: &mut Placement, since: u64) -> bool {
        let place = &mut placement.shards[self.shard as usize];
        if place.epoch != self.epoch || !placement.hosts.contains_key(&self.node) {
            return false;
        }
        for (node, host) in &mut placement.hosts {
            if *node == self.node {
                host.leftovers.remove(&self.shard);
            } else if place.on(*node).is_some() || self.members.contains(node) {
                // No shard moves to a host before that has erased its old replica.
                host.leftovers.insert(self.shard);
            }
        }
        *place = ShardPlace {
            replicas: vec![ShardReplica { node: self.node, since, leaves: false }],
            epoch: since,
            has_moved: self.has_data,
            moving: Some(MoveReason::Repair),
        };
        true
    }
}
