//! The state and the keys of a machine, in one form for all levels.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod::protocols::{NodeId, StoreId};

use crate::protocol::quorum::{KeyPosition, Layout};

/// The state of one store at one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReplicaStatus {
    pub(crate) layout: Layout,
    pub(crate) disk: StoreId,
    /// Whether a move need not wait for this node.
    pub(crate) is_done: bool,
    /// Whether too many replicas are lost for the move to end.
    pub(crate) lacks_sources: bool,
    /// Whether the sources that are left are known to have every completed write.
    pub(crate) has_all_writes: bool,
    /// At `causal`, whether the layout names this node with another disk.
    pub(crate) has_other_disk: bool,
    /// Whether its disk was out of the ring, and its keys from before are neither used nor deleted.
    pub(crate) is_set_aside: bool,
    /// Whether the replica has yet to catch up since the node's start.
    pub(crate) is_behind: bool,
    /// Whether it may have acknowledged writes that no other node has.
    pub(crate) has_last_copy: bool,
    /// Whether the node's disk is an older copy, and does not count.
    pub(crate) is_older_copy: bool,
    /// Whether requests at this node wait for, or lag behind, a copy of the whole store.
    pub(crate) is_copying_all: bool,
    pub(crate) keys: u64,
    pub(crate) tombstones: u64,
    pub(crate) hints: u64,
    /// `None` at `causal`.
    pub(crate) bytes: Option<u64>,
    /// Counters since the node's start, by the label of their metric.
    #[serde(skip)]
    pub(crate) repairs: Vec<(&'static str, u64)>,
}

/// A page of a snapshot of a causal store.
pub(crate) struct CausalPage {
    pub(crate) entries: Vec<(Bytes, Vec<Bytes>)>,
    /// `None` in the last page.
    pub(crate) until: Option<Bytes>,
}

/// A key in an order that is the same on every node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum ListedKey {
    Ring(KeyPosition),
    Causal(Bytes),
}

impl ReplicaStatus {
    /// Adds what the layout shows about the disks of a causal store, whose machine does not know them.
    pub(super) fn with_lost_disks(mut self, own: NodeId) -> Self {
        let layout = &self.layout;
        let has_source = layout.previous().iter().any(|it| layout.has_records(it));
        self.has_other_disk = layout.holders().iter().any(|it| it.node == own && it.disk != self.disk);
        self.lacks_sources |= layout.is_moving() && !has_source && !layout.accepts_loss();
        self.is_done &= !self.lacks_sources;
        self
    }
}

impl ListedKey {
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Ring(position) => String::from_utf8_lossy(&position.key()).into_owned(),
            Self::Causal(key) => String::from_utf8_lossy(key).into_owned(),
        }
    }
}
