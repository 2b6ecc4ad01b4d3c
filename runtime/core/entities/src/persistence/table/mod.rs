//! The records of a shard: sorted runs on the disk, and in memory the changes since then and a cache.
//!
//! Applying an entry never reads the disk. A flush writes the changes as a further run, or merges them into the only one.

pub(crate) mod counts;
pub(crate) mod file_layout;
pub(crate) mod format;
pub(crate) mod lookup;
mod opening;
mod owned_records;
mod owner_buckets;
pub(crate) mod record_table;
pub(crate) mod run_scan;
pub(crate) mod runs;
pub(crate) mod slot;
mod slot_bucket;
mod slot_name;
pub(crate) mod table_file;
pub(crate) mod view;
