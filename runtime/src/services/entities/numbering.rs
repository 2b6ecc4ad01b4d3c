//! How many events an entity's saved state replaces.
//!
//! The count is a record of its own beside the entity's. Release dea9174 keeps such a record, and never reads it.

use bytes::Bytes;

use crate::services::entities::change::{Change, Deed};
use crate::services::entities::record::Record;

/// No kind begins with it, so no message reaches such a record.
const MARK: char = '#';

/// The name of the record with an entity's count.
pub(super) fn counter_of(entity: &str) -> String {
    format!("{MARK}{entity}")
}

pub(super) fn is_counter(name: &str) -> bool {
    name.starts_with(MARK)
}

/// The count in such a record. It is too short to be paged out.
pub(super) fn count_in(record: &Record) -> u64 {
    record.read().0.and_then(|count| count.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// Stores the count. Zero takes no record.
pub(super) fn set_count(entity: &str, count: u64) -> Change {
    let deed = match count {
        0 => Deed::Delete,
        _ => Deed::State(Bytes::copy_from_slice(&count.to_le_bytes())),
    };
    Change::Entity { name: counter_of(entity), deed }
}
