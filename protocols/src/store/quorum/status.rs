//! The figures of one store at one node.

use serde::{Deserialize, Serialize};

use crate::store::quorum::layout::Layout;
use crate::types::{NodeId, StoreId};

/// The state of one store at one node. All of it is durable when it is reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreStatus {
    /// The latest layout that the node has.
    pub layout: Layout,
    /// The node's disk.
    pub disk: StoreId,
    /// Whether the node has read its records since its start. Until then it serves requests, but its figures are too low.
    pub is_loaded: bool,
    /// Whether a move need not wait for this node: it has copied its keys, or it is leaving and has handed its hints over.
    pub is_done: bool,
    /// The nodes from which it still has to copy, though perhaps not from all.
    pub waits_for: Vec<NodeId>,
    /// Whether too many replicas are lost for the move to end without [`Layout::accept_loss`].
    pub lacks_sources: bool,
    /// Whether its disk is an older copy. It then only coordinates requests, until it has another disk or [`Layout::accept_older_copies`] is called.
    pub is_older_copy: bool,
    /// Whether the lost replicas may have had completed writes that no source has, also if that was accepted.
    #[serde(default)]
    pub may_lack_writes: bool,
    /// Whether its disk was out of the ring, and it neither uses nor deletes its records from before yet.
    #[serde(default)]
    pub is_set_aside: bool,
    /// Whether its records count, and it has compared them since its start with each holder that answered.
    #[serde(default)]
    pub has_caught_up: bool,
    /// At `eventual`, whether it may have writes that the other replicas have missed.
    #[serde(default)]
    pub has_last_copy: bool,
    /// The members that do not answer.
    pub unreachable: Vec<NodeId>,
    /// The keys with a value of which this node is a replica.
    pub keys: u64,
    /// The deleted keys of which it is a replica.
    pub tombstones: u64,
    /// The approximate size of both.
    pub bytes: u64,
    /// The keys that it has and of which it is no replica: as a stand-in, or after a move.
    pub hints: u64,
    /// Their approximate size.
    pub hint_bytes: u64,
    /// What it has done since its start.
    pub counters: StoreCounters,
}

/// What a node has done for a store since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreCounters {
    /// Stale replicas to which a read sent the newer versions.
    pub read_repairs: u64,
    /// Keys that changed here through a comparison of Merkle trees, those of moves included.
    pub keys_repaired: u64,
    /// Completed comparisons.
    pub comparisons: u64,
    /// Hints that all replicas have confirmed.
    pub hints_delivered: u64,
    /// Hints that were refused because of the limits.
    pub hints_refused: u64,
    /// Tombstones that were removed.
    pub tombstones_collected: u64,
}
