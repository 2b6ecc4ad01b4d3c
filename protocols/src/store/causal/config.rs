//! The settings of one replica of a causal store.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::store::version::Conflicts;
use crate::types::{NodeId, StoreId};

/// The settings of one replica.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// The identity of its keyed store.
    pub disk: StoreId,
    /// The members until the first [`super::CausalCommand::SetMembers`]. This node is a replica even if it is not among them.
    pub members: BTreeSet<NodeId>,
    /// The same on all members, for ever.
    pub conflicts: Conflicts,
    /// How often replicas that differ compare their vectors. All timeouts between replicas are multiples of it. Default 100 ms.
    pub interval: Duration,
    /// Maximum size of the log for members that lag. One that lags further copies a snapshot. Default 64 MiB.
    pub log_bytes: usize,
    /// The size at which a batch of writes or a page of a snapshot ends. Default 1 MiB.
    pub page_bytes: usize,
    /// Maximum number of siblings that a write may leave at its node. Default 64.
    pub siblings_max: usize,
    /// The pause before each comparison of all values with another member. Default 60 s.
    pub comparison_pause: Duration,
}

impl Config {
    /// Maximum size of a key.
    pub const KEY_BYTES_MAX: usize = 1 << 10;
    /// Maximum size of a value.
    pub const VALUE_BYTES_MAX: usize = 1 << 20;

    /// The default settings.
    #[must_use]
    pub const fn new(id: NodeId, disk: StoreId, members: BTreeSet<NodeId>, conflicts: Conflicts) -> Self {
        let interval = Duration::from_millis(100);
        Self {
            id,
            disk,
            members,
            conflicts,
            interval,
            log_bytes: 64 << 20,
            page_bytes: 1 << 20,
            siblings_max: 64,
            comparison_pause: Duration::from_secs(60),
        }
    }
}
