//! Log records that release dea9174 does not have: the number of events that a saved state replaces, the dates of reminders, and the
//! trace contexts of sends.
//!
//! All are ordinary changes to a name that no entity can have. That release keeps the count without reading it, and ignores the rest.

use bytes::Bytes;
use synod_telemetry::TraceContext;

use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::record::EntityRecord;

/// No kind begins with it, so no message reaches such a record.
const MARK: char = '#';
/// Takes the place of the date in a cancellation that carries a trace context.
const TRACE: &str = "trace ";

/// The name of the record with an entity's count.
pub(crate) fn counter_of(entity: &str) -> String {
    let mut name = String::with_capacity(1 + entity.len());
    name.push(MARK);
    name.push_str(entity);
    name
}

pub(crate) fn is_counter(name: &str) -> bool {
    name.starts_with(MARK)
}

/// The entity whose count has this name. `None` for a side record.
pub(crate) fn counted_entity(name: &str) -> Option<&str> {
    name.strip_prefix(MARK).filter(|entity| !entity.starts_with(':'))
}

/// The count in such a record. It is too short to be paged out.
pub(crate) fn count_in(record: &EntityRecord) -> u64 {
    record.read().0.and_then(|count| count.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// Stores the count. Zero takes no record.
pub(crate) fn set_count(entity: &str, count: u64) -> ShardChange {
    let action = match count {
        0 => EntityAction::Delete,
        _ => EntityAction::State(Bytes::copy_from_slice(&count.to_le_bytes())),
    };
    ShardChange::Entity { name: counter_of(entity), deed: action }
}

/// An action as the log has it. The date of a reminder follows as the cancellation of a reminder that does not exist.
pub(crate) fn changes_of(entity: &str, action: EntityAction) -> impl Iterator<Item = ShardChange> + use<> {
    let date = match &action {
        EntityAction::Remind { name, date_ms: Some(date_ms), .. } => {
            Some(EntityAction::Forget(format!("{date_ms} {name}")))
        }
        _ => None,
    };
    let date = date.map(|action| ShardChange::Entity { name: counter_of(entity), deed: action });
    std::iter::once(ShardChange::Entity { name: entity.to_owned(), deed: action }).chain(date)
}

/// Says that the last `count` sends come from a sampled span. It is the cancellation of a reminder that does not exist.
pub(crate) fn trace_of_sends(count: usize, parent: TraceContext) -> Option<ShardChange> {
    let deed = (count > 0).then(|| EntityAction::Forget(format!("{TRACE}{count} {parent}")))?;
    Some(ShardChange::Entity { name: MARK.to_string(), deed })
}

/// The number of sends and their context, if the cancellation of `reminder` at `name` says these.
pub(crate) fn trace_in(name: &str, reminder: &str) -> Option<(usize, TraceContext)> {
    name.strip_prefix(MARK).filter(|entity| entity.is_empty())?;
    let (count, header) = reminder.strip_prefix(TRACE)?.split_once(' ')?;
    Some((count.parse().ok()?, TraceContext::parse(header.as_bytes())?.0))
}

/// The entity, the reminder and its date, if the cancellation of `reminder` at `name` says these.
pub(crate) fn date_in<'a>(name: &'a str, reminder: &'a str) -> Option<(&'a str, &'a str, u64)> {
    let (entity, (date_ms, reminder)) = (name.strip_prefix(MARK)?, reminder.split_once(' ')?);
    Some((entity, reminder, date_ms.parse().ok()?))
}
