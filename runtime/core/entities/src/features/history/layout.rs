//! The rows of a history. They lie among the entity's collections, under a name that is no UTF-8.
//!
//! So each release with rows removes them with their entity, and none takes them for a collection.
//!
//! | key after the entity | value |
//! |---|---|
//! | `FF 00`, an event's number, `00` | a [`StoredEvent`] |
//! | `FF 00`, an event's number, `01` | a base: the entity's record after that event, or nothing if it was too large |
//! | `FF 01` | an optional [`NextBase`]. The row exists while the reminder of the expiry is set. |
//!
//! A number has a byte for each of its 16 hexadecimal digits, so that few prefixes cover all smaller ones.
//! A history that begins with event 1 has the starting state as its base, or else begins with `Default`.
//! A base is a record and not a state, so that no faulty `apply` has a part in writing it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_wire::encode_body;

use crate::messages::history::HISTORY_EXPIRY;
use crate::model::turn_failure::Failed;
use crate::model::turn_rows::TurnRows;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::keys::{RowSpace, RowSpan};
use crate::persistence::rows::scan::{RowScan, ScannedRows};

const ENTRIES: &[u8] = &[0xFF, 0];
const NEXT_BASE: &[u8] = &[0xFF, 1];
pub(super) const EVENT: u8 = 0;
pub(super) const BASE: u8 = 1;
/// It has room for the largest state with its unsaved events.
const BASE_BYTES_MAX: usize = 3 << 19;

/// It is stored by position.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredEvent {
    pub(crate) time_ms: u64,
    pub(crate) message: Option<String>,
    pub(crate) caller: Option<String>,
    /// With the tag of its version.
    pub(crate) event: Bytes,
}

/// The base at which the history begins after its next expiry: its time in milliseconds, its number and its value.
pub(super) type NextBase = (u64, u64, Bytes);

/// The history of one entity, as a turn sees it.
#[derive(Clone, Copy)]
pub(crate) struct HistoryRows<'a> {
    pub(crate) entity: &'a str,
    pub(crate) source: &'a TurnRows,
    pub(crate) round_bytes_max: usize,
}

impl HistoryRows<'_> {
    /// All events and bases.
    pub(super) fn span(self) -> RowSpan {
        RowSpan::of_prefix(&RowSpace::Collections.key_of(self.entity, &[ENTRIES]))
    }

    pub(super) fn key(self, number: u64, sort: u8) -> Bytes {
        RowSpace::Collections.key_of(self.entity, &[ENTRIES, &digits_of(number), &[sort]])
    }

    pub(super) fn next_base_key(self) -> Bytes {
        RowSpace::Collections.key_of(self.entity, &[NEXT_BASE])
    }

    pub(super) fn scan(self, scan: &RowScan) -> Result<ScannedRows, Failed> {
        self.source.scan(scan).map_err(|why| Failed { why, is_torn: true, reason: None })
    }

    pub(super) fn value(self, key: &[u8]) -> Result<Option<Bytes>, Failed> {
        Ok(self.scan(&RowScan::of_key(key))?.rows.pop().map(|(_, value)| value))
    }

    pub(super) fn base_value(self, record: &EntityRecord) -> Bytes {
        let fits = record.bytes().len() <= BASE_BYTES_MAX.min(self.round_bytes_max / 3);
        if fits { Bytes::copy_from_slice(record.bytes()) } else { Bytes::new() }
    }

    pub(super) fn put_base(self, number: u64, record: &EntityRecord) -> ShardChange {
        RowUpdate::Put { key: self.key(number, BASE), value: self.base_value(record) }.into()
    }

    pub(super) fn put_next_base(self, next: Option<NextBase>) -> ShardChange {
        RowUpdate::Put { key: self.next_base_key(), value: encode_body(&next) }.into()
    }

    pub(super) fn expire_after(self, after_ms: u64) -> ShardChange {
        let posted =
            OutboxMessage { to: self.entity.to_owned(), message: HISTORY_EXPIRY, body: Bytes::new() };
        let deed = EntityAction::Remind { name: "synod.history".to_owned(), after_ms, posted, date_ms: None };
        ShardChange::Entity { name: self.entity.to_owned(), deed }
    }

    /// Removes all that precedes the base with this number, without reading it.
    pub(super) fn remove_before(self, number: u64, changes: &mut Vec<ShardChange>) {
        let digits = digits_of(number);
        for (at, digit) in digits.iter().enumerate() {
            for lower in 0..*digit {
                let prefix = RowSpace::Collections.key_of(self.entity, &[ENTRIES, &digits[..at], &[lower]]);
                changes.push(RowUpdate::Clear(prefix).into());
            }
        }
        changes.push(RowUpdate::Remove(self.key(number, EVENT)).into());
    }
}

/// The rows of all collections of an entity.
pub(crate) fn span_without_history(entity: &str) -> RowSpan {
    RowSpan { end: RowSpace::Collections.key_of(entity, &[ENTRIES]), ..RowSpan::of_collections(entity) }
}

pub(crate) fn is_history_key(key: &[u8]) -> bool {
    RowSpace::Collections.split(key).is_some_and(|(_, rest)| rest.first() == ENTRIES.first())
}

/// The entity and the number, if the row with this key has an event.
pub(crate) fn event_of_key(key: &[u8]) -> Option<(&str, u64)> {
    let (entity, _) = RowSpace::Collections.split(key).filter(|(_, rest)| rest.starts_with(ENTRIES))?;
    let (number, sort) = number_and_sort(key);
    (sort == EVENT).then_some((entity, number))
}

pub(crate) fn written_history_bytes(changes: &[ShardChange]) -> u64 {
    let mut bytes = 0;
    for change in changes {
        if let ShardChange::Row(RowUpdate::Put { key, value }) = change
            && is_history_key(key)
        {
            bytes += (key.len() + value.len()) as u64;
        }
    }
    bytes
}

/// The inverse of [`HistoryRows::key`].
pub(super) fn number_and_sort(key: &[u8]) -> (u64, u8) {
    let end: [u8; 17] = key.last_chunk().copied().unwrap_or_default();
    (end[..16].iter().fold(0_u64, |number, digit| (number << 4) | u64::from(*digit)), end[16])
}

fn digits_of(number: u64) -> [u8; 16] {
    std::array::from_fn(|at| ((number >> (60 - 4 * at)) & 15) as u8)
}
