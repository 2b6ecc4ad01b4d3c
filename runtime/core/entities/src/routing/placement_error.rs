//! The error of reading or changing the placement of shards.

use synod_cluster::kv::KvError;

/// Why the placement of shards was not read or changed. Nothing changed, unless the first map's error says that it may have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// The node is no member of a cluster.
    #[error("shards move only in a cluster: call Cluster::found or Cluster::join first")]
    NoCluster,
    /// No node can have the name.
    #[error("{0:?} is no name: 1 to 63 of a-z, 0-9 and inner hyphens")]
    Name(String),
    /// No host has the name.
    #[error("no node called {0} hosts entities")]
    Unknown(String),
    /// No other node could take the shards.
    #[error("{0} is the last node that hosts entities")]
    Last(String),
    /// The number of shards has changed while this node ran.
    #[error("the cluster has {found} shards and this node uses {told}: restart this node")]
    OtherShards {
        /// The number in the cluster.
        found: usize,
        /// The number on this node.
        told: u32,
    },
    /// A later version wrote the placement.
    #[error("this version cannot read where the shards are: upgrade this node")]
    Unreadable,
    /// The first map did not answer.
    #[error("the first map: {0}")]
    Map(#[from] KvError),
}
