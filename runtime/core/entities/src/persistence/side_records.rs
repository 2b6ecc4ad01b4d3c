//! Records that belong to an entity and are not its state: workflows, and the answers to idempotency keys.
//!
//! They are ordinary records with a name that no entity can have, so release dea9174 keeps them without reading them.

use std::num::NonZeroU64;

use bytes::Bytes;
use synod_protocols::LogTime;

use crate::persistence::annotations::changes_of;
use crate::persistence::change::{EntityAction, ShardChange};

/// The id of the message that deletes a side record. Its body is the record's name.
pub(crate) const EXPIRE: &str = "synod.entities.Expire";
/// How the records of [far reminders](super::far_reminders) begin. [`split_owner`] reads their names too.
pub(crate) const FAR_REMINDERS: &str = "#:l/";
/// Maximum size of a workflow's id, a step's name and an idempotency key.
const LABEL_BYTES_MAX: usize = 255;
pub(crate) const LABEL_RULE: &str = "1 to 255 bytes without control characters";

/// What a side record holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SideRecord {
    /// The history of a workflow that has not ended.
    Open,
    /// The result of a workflow.
    Ended,
    /// Nothing. It marks a workflow that the next owner has to replay.
    Runnable,
    /// Nothing. It marks a workflow that waits for an operator.
    Paused,
    /// The answer to a message with an idempotency key.
    Answer,
    /// How many workflows of an id have had keys for calls or children. It stays until the [epoch](super::id_epochs) of its kind advances.
    Uses,
}

impl SideRecord {
    pub(crate) const ALL: [Self; 6] =
        [Self::Open, Self::Ended, Self::Runnable, Self::Paused, Self::Answer, Self::Uses];
    /// Those that go when their entity expires.
    pub(crate) const OF_WORKFLOWS: [Self; 4] = [Self::Open, Self::Ended, Self::Runnable, Self::Paused];

    pub(crate) fn of(record: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|side| record.starts_with(side.prefix()))
    }

    /// How the names of these records begin.
    pub(crate) const fn prefix(self) -> &'static str {
        match self {
            Self::Open => "#:w/",
            Self::Ended => "#:e/",
            Self::Runnable => "#:r/",
            Self::Paused => "#:p/",
            Self::Answer => "#:k/",
            Self::Uses => "#:u/",
        }
    }

    /// The name of the record for a workflow's id or a key.
    pub(crate) fn name(self, entity: &str, label: &str) -> String {
        [self.prefix(), entity, "\n", label].concat()
    }
}

/// Whether the text can be a workflow's id, a step's name or an idempotency key.
pub(crate) fn is_label(text: &str) -> bool {
    (1..=LABEL_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control)
}

/// The entity and the label in the name of a side record.
pub(crate) fn split_owner(record: &str) -> (&str, &str) {
    record.split_once('/').and_then(|(_, owner)| owner.rsplit_once('\n')).unwrap_or_default()
}

/// The entity of a side record. Any other name stays as it is.
pub(crate) fn entity_of(name: &str) -> &str {
    SideRecord::of(name).map_or(name, |_| split_owner(name).0)
}

/// The entity of a side record or a far reminder.
pub(crate) fn owning_entity(record: &str) -> Option<&str> {
    let is_owned =
        record.starts_with("#:") && (record.starts_with(FAR_REMINDERS) || SideRecord::of(record).is_some());
    is_owned.then(|| entity_of(split_owner(record).0))
}

/// Stores a record that expires without a reminder, and so takes no memory once it is merged.
pub(crate) fn kept_for(record: &str, value: Bytes, for_ms: u64) -> Vec<ShardChange> {
    changes_of(record, EntityAction::Keep { value, for_ms }).collect()
}

/// When a record expires that is stored now. That is up to 0.4 % late, so that a shard has at most 512 such times for each duration.
pub(crate) fn expiry_after(now: LogTime, for_ms: u64) -> Option<NonZeroU64> {
    let nanos = for_ms.max(1).saturating_mul(1_000_000);
    NonZeroU64::new(now.0.checked_add(nanos)?.checked_next_multiple_of(1 << (nanos / 256).ilog2())?)
}
