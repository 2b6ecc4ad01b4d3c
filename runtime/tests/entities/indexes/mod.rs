//! Indexes: queries, builds, and a sweep under faults.

mod builds;
pub(super) mod items;
mod queries;
mod sweep;
mod unchanged_keys;
mod versions;
