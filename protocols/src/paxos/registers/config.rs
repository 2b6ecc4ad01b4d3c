//! The settings of a node's part in a store of registers.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::types::{NodeId, StoreId};

/// The settings of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// This node. One that is no member proposes, and keeps nothing.
    pub id: NodeId,
    /// The nodes that keep the registers when the store begins. A majority of them decides.
    pub members: BTreeSet<NodeId>,
    /// The identity of this node's disk.
    pub store: StoreId,
    /// How long a request may take.
    pub patience: Duration,
    /// When a message is sent again that was not answered.
    pub retry: Duration,
    /// The longest first pause of a proposer that met another one. It doubles with each further one.
    pub backoff: Duration,
    /// How long a member with an empty disk waits for all others to say that they do not know it, before a majority is enough.
    pub introduction: Duration,
    /// How often tombstones are looked for. They go in the second round, if all members are there.
    pub cleaning: Duration,
    /// Memory for the registers that were used last, twice: as an acceptor and as a proposer.
    pub cache_bytes: usize,
}

impl Config {
    /// For nodes in one building.
    #[must_use]
    pub const fn lan(id: NodeId, members: BTreeSet<NodeId>, store: StoreId) -> Self {
        Self {
            id,
            members,
            store,
            patience: Duration::from_secs(5),
            retry: Duration::from_millis(100),
            backoff: Duration::from_millis(2),
            introduction: Duration::from_secs(3),
            cleaning: Duration::from_secs(60),
            cache_bytes: 8 << 20,
        }
    }
}
