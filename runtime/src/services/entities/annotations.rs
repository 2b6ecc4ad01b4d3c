//! What the log says of an entity beyond what release dea9174 knows: how many events its saved state replaces, and the dates of its reminders.
//!
//! Both are ordinary changes to a name that no entity can have. That release keeps the count without reading it, and ignores the dates.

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

/// A deed as the log has it. The date of a reminder follows as the cancellation of a reminder that does not exist.
pub(super) fn changes_of(entity: &str, deed: Deed) -> impl Iterator<Item = Change> + use<> {
    let date = match &deed {
        Deed::Remind { name, date_ms: Some(date_ms), .. } => Some(Deed::Forget(format!("{date_ms} {name}"))),
        _ => None,
    };
    let date = date.map(|deed| Change::Entity { name: counter_of(entity), deed });
    std::iter::once(Change::Entity { name: entity.to_owned(), deed }).chain(date)
}

/// The entity, the reminder and its date, if the cancellation of `reminder` at `name` says these.
pub(super) fn date_in<'a>(name: &'a str, reminder: &'a str) -> Option<(&'a str, &'a str, u64)> {
    let (entity, (date_ms, reminder)) = (name.strip_prefix(MARK)?, reminder.split_once(' ')?);
    Some((entity, reminder, date_ms.parse().ok()?))
}
