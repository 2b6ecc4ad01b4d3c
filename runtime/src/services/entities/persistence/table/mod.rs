//! The records of a shard: a sorted table in its snapshot, and in memory the changes since then and a cache.
//!
//! Applying an entry never reads the disk. The next snapshot merges the changes into a new table.

pub(crate) mod counts;
mod filter;
pub(crate) mod format;
pub(crate) mod lookup;
mod owned_records;
pub(crate) mod record_table;
pub(crate) mod slot;
pub(crate) mod table_file;
pub(crate) mod view;
