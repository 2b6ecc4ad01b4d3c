//! The load of one node, as its services report it. It travels as JSON, so that later versions can add fields.

use serde::{Deserialize, Serialize};

use super::load_profile::LoadRow;

/// Below this share of a thread, a shard or entity cannot explain an overload.
const BUSY_MIN: f64 = 0.01;

/// The figures of the last seconds. The lists of handlers have the most time first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeLoad {
    /// The asks that this node has sent to each pool.
    pub asks: Vec<PoolAsks>,
    /// The shards for which calls wait in this node's queues.
    pub queues: Vec<QueuedCalls>,
    /// Handlers by pool.
    pub pools: Vec<LoadRow>,
    /// Handlers by shard.
    pub shards: Vec<LoadRow>,
    /// Handlers by kind and method.
    pub methods: Vec<LoadRow>,
    /// Handlers by entity and method.
    pub entities: Vec<LoadRow>,
    /// Commits by pool.
    pub pool_commits: Vec<LoadRow>,
    /// Commits by shard.
    pub shard_commits: Vec<LoadRow>,
    /// Requests by port and route.
    pub routes: Vec<LoadRow>,
    /// Requests by port and caller.
    pub callers: Vec<LoadRow>,
}

/// Sums over a node's asks to one pool. A service reports them since its start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PoolAsks {
    /// The pool's name.
    pub pool: String,
    /// The number of asks that were timed.
    pub sampled: f64,
    /// Their time in the sender's queue.
    pub wait_us: f64,
    /// Their whole time.
    pub total_us: f64,
    /// The number of asks that were refused because of overload.
    pub refused: f64,
}

/// The calls of one node that a shard has had no time for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueuedCalls {
    pub pool: String,
    pub shard: u32,
    pub waiting: u64,
    /// Of the oldest call.
    pub wait_us: u64,
    pub is_overloaded: bool,
}

impl NodeLoad {
    /// The part that the verdict needs. `None` on a calm node.
    pub fn of_busy_shards(self) -> Option<Self> {
        let Self { queues, mut shards, mut entities, .. } = self;
        shards.retain(|it| it.busy >= BUSY_MIN);
        entities.retain(|it| it.busy >= BUSY_MIN);
        let is_calm = queues.is_empty() && shards.is_empty();
        (!is_calm).then(|| Self { queues, shards, entities, ..Self::default() })
    }
}

/// A time for people, such as `4.2 ms`.
#[must_use]
pub fn time_text(microseconds: u64) -> String {
    match microseconds {
        ..1_000 => format!("{microseconds} µs"),
        1_000..10_000 => format!("{:.1} ms", microseconds as f64 / 1e3),
        10_000..1_000_000 => format!("{} ms", microseconds / 1_000),
        1_000_000.. => format!("{:.1} s", microseconds as f64 / 1e6),
    }
}
