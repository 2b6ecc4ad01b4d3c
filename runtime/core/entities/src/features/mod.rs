//! The features of entities. Each has a side for callers, which uses `routing`, and one for the host, which uses a `ShardTurn`.
//!
//! `host` calls the features, and no feature imports `host`.

pub(crate) mod feeds;
pub(crate) mod history;
pub(crate) mod idempotency;
pub(crate) mod indexes;
pub(crate) mod jobs;
pub(crate) mod live;
pub(crate) mod shard_turn;
pub(crate) mod transactions;
pub(crate) mod unique_upkeep;
pub(crate) mod unique_values;
pub(crate) mod workflows;
