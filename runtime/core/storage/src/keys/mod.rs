//! Records by key beside the log: an ordered index in memory, values in segments on the disk.
//!
//! Not a write-ahead log: it has no entries to replay and forgets what was overwritten. It serves state that has millions of small parts,
//! each read and written by itself.
//!
//! Every write is appended, so the segments hold a history of which a crash leaves a beginning. The newest record of a key counts.
//! Sources: Sheehy and Smith, "Bitcask: A Log-Structured Hash Table for Fast Key/Value Data" (2010): the index, and files that let a start
//! skip the values. Rosenblum and Ousterhout, "The Design and Implementation of a Log-Structured File System" (SOSP 1991) §3: cleaning.

mod appender;
mod counters;
mod handle;
mod header;
mod maintenance;
mod memory;
mod moved;
mod open;
mod options;
mod record;
mod repair;
mod segment;
mod shared;
mod space;
mod submission;
#[cfg(test)]
mod tests;
mod walk;
mod watermark;

pub use handle::Keys;
pub use options::{
    Change, KEY_BYTES_MAX, KeysOptions, KeysReport, OpenKeys, VALUE_BYTES_MAX, WRITE_BYTES_MAX,
};
