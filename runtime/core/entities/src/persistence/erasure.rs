//! Erases an entity from a journal, in one step on each replica. Earlier releases would ignore the change, so it needs a finished upgrade.
//!
//! A tombstone stays. Segments of feeds may be on the disk, so readers, snapshots and purges clear the entries that a tombstone covers.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use synod_actors::entity_name::kind_of;
use synod_protocols::shard::{MessageId, Receipts};
use synod_protocols::{LogIndex, LogTime};
use synod_wire::error::{AskError, Cause};
use synod_wire::{decode, encode_body};

use crate::persistence::annotations::{count_in, counter_of};
use crate::persistence::call_result::{CallResult, put_answer, take_answer};
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::feed_segments::{era_of, id_in_entry, segments_of, span_of};
use crate::persistence::outbox::Outbox;
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::{SideRecord, split_owner};
use crate::persistence::table::format::rank_of;
use crate::persistence::table::record_table::RecordTable;
use crate::persistence::table::view::TableView;

/// How the names of tombstones begin. The entity's name follows.
pub(crate) const TOMBSTONES: &str = "#:x/";
/// A side record's reminder of this name is sent when the record is erased.
pub(crate) const AT_ERASURE: &str = "erased";
/// Takes the place of an erased answer. The sender must not repeat its message.
pub(crate) const ERASED_ANSWER: CallResult = CallResult::Failure(AskError::unknown(Cause::Cancelled));
/// The record with the log index of the shard's last erasure.
pub(crate) const LAST: &str = "#:x";

/// The last erasure of an entity. It is too short to be paged out.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ErasureTombstone {
    /// Milliseconds since 1970. It grows with each erasure of the entity, whatever the clocks do.
    pub(crate) erased_ms: u64,
    /// The era of the kind's feed, and the position at which it ended.
    era: Option<u64>,
    position: u64,
}

/// [`Receipts`] as snapshots store them.
#[derive(Deserialize)]
struct StoredReceipts(BTreeMap<u64, StoredAnswers>, IgnoredAny);

#[derive(Deserialize)]
struct StoredAnswers(IgnoredAny, BTreeMap<u64, Bytes>, IgnoredAny);

impl ErasureTombstone {
    pub(crate) fn find(table: &TableView, entity: &str) -> Option<Self> {
        decode(table.pinned(&[TOMBSTONES, entity].concat())?.read().0?, usize::MAX).ok()
    }
}

/// The change that erases an entity. It is the first one of its turn.
pub(crate) fn erasure_of(entity: &str, erased_ms: u64) -> ShardChange {
    ShardChange::Entity {
        name: [TOMBSTONES, entity].concat(),
        deed: EntityAction::Forget(erased_ms.to_string()),
    }
}

/// Whether the changes of a turn erase its entity.
pub(crate) fn erases(changes: &[ShardChange]) -> bool {
    matches!(changes, [ShardChange::Entity { name, deed: EntityAction::Forget(_) }, ..] if name.starts_with(TOMBSTONES))
}

/// The log index of the shard's last erasure. Zero for none.
pub(crate) fn last_erasure(table: &TableView) -> u64 {
    table.pinned(LAST).map_or(0, count_in)
}

/// Removes the records and reminders of an entity, and leaves its tombstone.
pub(crate) fn erase_records(
    table: &mut RecordTable,
    outbox: &mut Outbox,
    entity: &str,
    erased_ms: u64,
    index: LogIndex,
) {
    for side in SideRecord::ALL {
        let prefix = side.name(entity, "");
        // The id of another entity may continue this one with a line feed.
        let own = outbox.reminded(&prefix).filter(|name| split_owner(name).0 == entity);
        let mut names: Vec<_> = own.map(|name| rank_of(name.to_owned())).collect();
        names.sort_unstable();
        for (_, name) in names {
            outbox.send_now(&name, AT_ERASURE);
            outbox.forget_all(&name);
        }
    }
    table.remove_side_records(entity);
    table.remove(entity);
    table.remove(&counter_of(entity));
    outbox.erase_reminders(entity);
    let earliest = ErasureTombstone::find(table, entity).map_or(0, |last| last.erased_ms.saturating_add(1));
    let (era, (_, position)) = (era_of(table, kind_of(entity)), segments_of(table, kind_of(entity)));
    let tombstone = ErasureTombstone { erased_ms: erased_ms.max(earliest), era, position };
    table.save(&[TOMBSTONES, entity].concat(), &encode_body(&tombstone));
    table.save(LAST, &index.0.to_le_bytes());
}

/// An answer as a receipt keeps it. If it can hold data, the checksum of its entity's name follows, which readers ignore.
pub(crate) fn packed_for(entity: &[u8], answered: &CallResult) -> Bytes {
    let bytes = data_in(answered).map(Bytes::len);
    let mut packed = BytesMut::with_capacity(bytes.map_or(0, |bytes| bytes + 9));
    put_answer(&mut packed, answered);
    if bytes.is_some() {
        packed.put_u32(crc32c::crc32c(entity));
    }
    packed.freeze()
}

/// The body of an answer, unless it is a single byte such as `()` or a `bool`.
pub(crate) const fn data_in(answered: &CallResult) -> Option<&Bytes> {
    match answered {
        CallResult::Success(answer) | CallResult::Unchanged(answer) if answer.len() > 1 => Some(answer),
        CallResult::Success(_)
        | CallResult::Unchanged(_)
        | CallResult::Failure(_)
        | CallResult::Elsewhere
        | CallResult::Unknown
        | CallResult::Locked
        | CallResult::Cut
        | CallResult::Undecided => None,
    }
}

/// Replaces an entity's answers, and those of earlier releases, which name no entity.
pub(crate) fn erase_answers(receipts: &mut Receipts, entity: &str, now: LogTime) {
    let StoredReceipts(senders, _) =
        decode(&encode_body(&*receipts), usize::MAX).expect("receipts read back");
    let checksum = crc32c::crc32c(entity.as_bytes()).to_be_bytes();
    for (sender, StoredAnswers(_, answers, _)) in senders {
        for (number, mut rest) in answers {
            let has_data = take_answer(&mut rest).is_some_and(|answer| data_in(&answer).is_some());
            if has_data && (rest.is_empty() || rest[..] == checksum) {
                receipts.keep(now, MessageId { sender, number }, 0, packed_for(&[], &ERASED_ANSWER));
            }
        }
    }
}

/// A whole segment with zeros in place of erased entries, so that all positions stay. `None` if that changes nothing.
pub(crate) fn without_erased(
    table: &TableView,
    (kind, mut position): (&str, u64),
    segment: &EntityRecord,
) -> Option<EntityRecord> {
    table.pinned(LAST)?;
    let (era, mut cleared, mut is_changed) = (era_of(table, kind), EntityRecord::default(), false);
    for entry in segment.read().1 {
        let tombstone =
            id_in_entry(entry).and_then(|id| ErasureTombstone::find(table, &[kind, "/", id].concat()));
        if tombstone.is_some_and(|it| it.era == era && position < it.position) {
            cleared.push(&vec![0; entry.len()]);
            is_changed = true;
        } else {
            cleared.push(entry);
        }
        position += span_of(entry);
    }
    is_changed.then_some(cleared)
}
