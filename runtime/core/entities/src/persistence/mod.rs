//! The replicated state of a shard: its log commands, the records of its entities, and its outbox.

pub(crate) mod annotations;
mod block_sample;
pub(crate) mod call_result;
pub(crate) mod change;
pub(crate) mod dead_bytes;
pub(crate) mod erased_answers;
pub(crate) mod erasure;
pub(crate) mod far_reminders;
pub(crate) mod feed_segments;
mod filter;
mod framing;
pub(crate) mod id_epochs;
pub(crate) mod journal;
pub(crate) mod key_range;
mod map_chunk;
pub(crate) mod merge_policy;
pub(crate) mod outbox;
pub(crate) mod packed_changes;
pub(crate) mod pages;
pub(crate) mod paging;
pub(crate) mod record;
pub(crate) mod recovery_epoch;
pub(crate) mod rows;
pub(crate) mod run_merge;
pub(crate) mod salvage;
pub(crate) mod sequential;
pub(crate) mod shard_space;
mod shared_map;
pub(crate) mod side_records;
pub(crate) mod snapshot;
pub(crate) mod starting_state;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod tombstones;
