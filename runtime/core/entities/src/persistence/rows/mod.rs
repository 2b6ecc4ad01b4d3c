//! The sorted rows of a shard, for collections, indexes and transactions: a section of each run, and layers of changes above it.
//!
//! Unlike records, rows are in the order of their keys. Applying a change never reads the disk.

pub(crate) mod block;
mod disk_use;
pub(crate) mod file;
pub(crate) mod keys;
pub(crate) mod layer;
mod layer_walk;
pub(crate) mod runs;
pub(crate) mod scan;
pub(crate) mod table;
