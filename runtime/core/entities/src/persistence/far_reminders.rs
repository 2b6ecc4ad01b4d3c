//! Reminders that are records until shortly before they are due, so that they take no memory. `host::reminder_scan` brings them back.
//!
//! The state of `#:l/OWNER\nNAME` has the log time and the message, and an event has the date. The owner is an entity or a workflow's record.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::LogTime;
use synod_wire::{decode, encode_body};

use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::FAR_REMINDERS;

/// A shard stores far reminders once it has this record. Earlier releases would not send them, so it needs a finished upgrade.
pub(crate) const FAR_MARK: &str = "#:t";
/// A reminder with a longer delay is far.
pub(crate) const FAR_DELAY: Duration = Duration::from_secs(30 * 60);
/// A larger one stays in memory, because the change that brings it back has to fit into a round.
pub(crate) const FAR_BYTES_MAX: usize = 16 << 10;

#[derive(Serialize, Deserialize)]
pub(crate) struct FarReminder {
    pub(crate) due: LogTime,
    pub(crate) posted: OutboxMessage,
    pub(crate) date_ms: Option<u64>,
}

impl FarReminder {
    pub(crate) fn of(record: &EntityRecord) -> io::Result<Self> {
        let (state, mut events) = record.read();
        let date_ms = events.next().and_then(|date| date.try_into().ok()).map(u64::from_le_bytes);
        Ok(Self { date_ms, ..decode(state.unwrap_or_default(), usize::MAX).map_err(io::Error::other)? })
    }

    /// The change that moves it from its record to the outbox.
    pub(crate) fn load(&self, record: String) -> ShardChange {
        ShardChange::Entity { name: record, deed: EntityAction::State(encode_body(self)) }
    }
}

pub(crate) fn far_mark() -> ShardChange {
    ShardChange::Entity { name: FAR_MARK.to_owned(), deed: EntityAction::State(Bytes::new()) }
}

/// The name of a reminder's record. `None` if that could also be the record of another owner.
pub(crate) fn far_name(owner: &str, name: &str) -> Option<String> {
    (!name.contains('\n')).then(|| [FAR_REMINDERS, owner, "\n", name].concat())
}

pub(crate) const fn is_far(after_ms: u64) -> bool {
    after_ms as u128 > FAR_DELAY.as_millis()
}
