//! Snapshots and log compaction.

pub(crate) mod lending;
pub(crate) mod lifecycle;
mod pinning;
mod retention;
