//! The settings for spreading and storing entities.

use std::time::Duration;

/// How a cluster's entities are spread over nodes, and how many of them are in memory.
///
/// ```
/// use synod::prelude::*;
///
/// /// For `App::entity_options`.
/// fn large_cluster() -> EntityOptions {
///     EntityOptions { shards: 12, ..EntityOptions::default() }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntityOptions {
    /// Number of shards with which a new pool begins. An existing pool keeps its number, which `restore --shards` multiplies. Default 1.
    /// Without a cluster, all hosts have to begin with the same number.
    pub shards: u32,
    /// Maximum number of entities that are awake on a node. The longest idle ones sleep first. Default 1,000,000.
    pub awake_max: usize,
    /// How long an entity is awake without a message. Default 10 minutes.
    pub idle: Duration,
    /// Bytes of encoded states and events that a node keeps in memory. Older ones are read from the disk when their entities wake up. Default 64 MiB.
    /// At most a quarter of the node's [budget](crate::model::kinds::registry::Kinds::with_memory_budget) is used for them, apart from small changes that wait for a flush.
    /// The default grows with a larger budget.
    pub memory_bytes: usize,
    /// This node's share of the shards, in percent of a usual node's. Minimum 1, maximum 1,000, default 100.
    pub weight: u16,
    /// Maximum number of shards that move at a time. The same on all nodes. Default 4.
    pub moves_max: usize,
}

impl Default for EntityOptions {
    fn default() -> Self {
        Self {
            shards: 1,
            awake_max: 1_000_000,
            idle: Duration::from_secs(600),
            memory_bytes: 64 << 20,
            weight: 100,
            moves_max: 4,
        }
    }
}

/// Maximum number of shards in a pool.
pub(crate) const SHARDS_MAX: u32 = 4096;

/// Size of a shard's undelivered messages above which a message that sends fails. Messages between entities may add three times as much,
/// because only they empty outboxes. A small pool does not multiply that reserve, since a snapshot's head ends at 4 GiB.
pub(crate) const OUTBOX_BYTES_MAX: usize = 64 << 20;

/// Multiplies the limits of a shard's load, so that a smaller pool takes as much as one with twelve shards.
pub(crate) fn limit_factor(shards: u32) -> usize {
    12_usize.div_ceil(shards.max(1) as usize)
}
