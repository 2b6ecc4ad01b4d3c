//! The values of `--measure`.

use clap::ValueEnum;

/// Each one has a new cluster, so that it does not reuse the memory of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Measurement {
    /// Messages and events of entities, a failover, and a new host.
    Messages,
    /// Workflows a second, whose steps are calls that return at once.
    Workflows,
    /// The memory of sleeping workflows, and the time until they go on after a host is killed.
    Sleeping,
    /// The memory of the kept results of workflows.
    Results,
    /// The memory of idempotency keys.
    Keys,
    /// The highest rate of events through a feed, and the lag of a projection below it.
    Projection,
    /// Only events a second.
    Events,
    /// The memory of entities with one event each.
    Stored,
    /// As `stored`. Then the time for a start of all hosts, and events a second for random entities and for a few.
    Size,
    /// Transactions a second between two accounts: random ones in all shards, and hot ones (Zipf 1.5) in one shard.
    Transfers,
    /// A page of 50 from an index, beside one ask to an entity.
    Index,
}
