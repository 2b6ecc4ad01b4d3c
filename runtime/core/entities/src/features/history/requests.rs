//! A shard's part in reading a history, rebuilding a state from it, and removing old events. The entity need not be able to wake.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;
use synod_wire::{StoredJson, decode, encode_body, in_order_of};

use crate::features::feeds::declaration::has_feed;
use crate::features::feeds::records::entry_for;
use crate::features::history::declaration::DeclaredHistory;
use crate::features::history::layout::{BASE, HistoryRows, NextBase, StoredEvent, number_and_sort};
use crate::features::indexes::upkeep::index_turn;
use crate::messages::history::{HistoryReply, HistoryRequest, RebuildCursor};
use crate::model::kinds::index_definition::IndexDefinition;
use crate::model::kinds::registry::{ErasedEntity, Kinds};
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::state_version::ReadEventFn;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::turn_failure::Failed;
use crate::persistence::annotations::set_count;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::RowOrder;
use crate::persistence::rows::scan::{RowScan, ScannedRows};

/// A page ends at so many rows, or bytes of them.
const PAGE_MAX: (usize, usize) = (1_000, 256 << 10);
/// Maximum size of a state in a report, which a write stores as its answer.
const SHOWN_BYTES_MAX: usize = 64 << 10;

/// One request about the history of an entity that no transaction holds.
pub(crate) struct HistoryTurn<'a> {
    pub(crate) kinds: &'a Kinds,
    pub(crate) indexes: &'a [IndexDefinition],
    pub(crate) rows: HistoryRows<'a>,
    pub(crate) tenure: u64,
    pub(crate) now_ms: u64,
    /// The entity's record after all rounds so far, and the number of its last event.
    pub(crate) record: EntityRecord,
    pub(crate) number: u64,
    pub(crate) changes: Vec<ShardChange>,
}

impl HistoryTurn<'_> {
    pub(crate) fn answer(&mut self, request: HistoryRequest) -> Result<HistoryReply, Failed> {
        if DeclaredHistory::of(&self.kinds.settings, self.rows.entity).is_none() {
            return Err(Failed { why: Cause::Unsupported.into(), is_torn: false, reason: None });
        }
        match request {
            HistoryRequest::Read { after, has_types } => {
                let page = self.page_after(&self.rows.key(after, BASE))?;
                let mut rows = Vec::with_capacity(page.rows.len());
                for (key, value) in page.rows {
                    let readable = if has_types { None } else { self.readable_row(&key, &value) };
                    rows.push((key, value, readable.unwrap_or_default()));
                }
                Ok(HistoryReply::Rows(rows, page.is_full))
            }
            HistoryRequest::Rebuild { from, writes } => {
                let reply = self.rebuild(from.unwrap_or_default())?;
                if !writes {
                    self.changes.clear();
                }
                Ok(reply)
            }
        }
    }

    /// Lets the history begin at the record that was noted a period ago, and notes the present one. It runs no code of the program.
    pub(crate) fn expire(&mut self) -> Result<(), Failed> {
        let (rows, now_ms, changes) = (self.rows, self.now_ms, &mut self.changes);
        let Some(noted) = rows.value(&rows.next_base_key())? else { return Ok(()) };
        let end = ShardChange::Row(RowUpdate::Remove(rows.next_base_key()));
        let Some(kept_ms) = DeclaredHistory::of(&self.kinds.settings, rows.entity).and_then(|it| it.kept_ms)
        else {
            changes.push(end);
            return Ok(());
        };
        if let Ok(Some((noted_ms, number, value))) = decode::<Option<NextBase>>(&noted, usize::MAX) {
            let left_ms = noted_ms.saturating_add(kept_ms).saturating_sub(now_ms);
            if left_ms > 0 {
                changes.push(rows.expire_after(left_ms));
                return Ok(());
            }
            changes.push(RowUpdate::Put { key: rows.key(number, BASE), value }.into());
            rows.remove_before(number, changes);
            if number == self.number {
                changes.push(end);
                return Ok(());
            }
        }
        changes.push(rows.put_next_base(Some((now_ms, self.number, rows.base_value(&self.record)))));
        changes.push(rows.expire_after(kept_ms));
        Ok(())
    }

    fn page_after(&self, key: &[u8]) -> Result<ScannedRows, Failed> {
        let (span, (rows_max, bytes_max)) = (self.rows.span().after(key, RowOrder::Ascending), PAGE_MAX);
        self.rows.scan(&RowScan { rows_max, bytes_max, ..RowScan::all(span) })
    }

    fn rebuild(&mut self, mut cursor: RebuildCursor) -> Result<HistoryReply, Failed> {
        if cursor.state.is_none()
            || cursor.tenure != self.tenure
            || self.rows.value(&cursor.key)?.map(|it| crc32c::crc32c(&it)) != Some(cursor.checksum)
        {
            cursor = RebuildCursor { tenure: self.tenure, ..RebuildCursor::default() };
        }
        let page = self.page_after(&cursor.key)?;
        let mut record = match cursor.state.take() {
            Some(state) => state.map(|it| EntityRecord::of_state(&it)),
            // It has not changed since its kind keeps a history.
            None if page.rows.is_empty() => {
                (cursor.base, cursor.last) = (self.number, self.number);
                Ok(self.record.clone())
            }
            None => Ok(EntityRecord::default()),
        };
        for row in &page.rows {
            record = with_row(record, row, &mut cursor);
        }
        if !page.is_full && cursor.last != self.number {
            record = Err(gap_after(cursor.last));
        }
        let replayed = record.and_then(|record| self.replay(&record));
        if let Some((key, value)) = page.rows.last().filter(|_| page.is_full) {
            (cursor.key, cursor.checksum) = (key.clone(), crc32c::crc32c(value));
            cursor.state = Some(replayed.map(|(_, state)| state));
            return Ok(HistoryReply::Partial(cursor));
        }
        match replayed {
            Ok((entity, state)) => self.replace(&*entity, state, cursor.base),
            Err(reason) => Ok(HistoryReply::Refused(reason)),
        }
    }

    fn wake(&self, record: &EntityRecord) -> Result<Box<dyn ErasedEntity>, String> {
        self.kinds.find(kind_of(self.rows.entity)).ok_or("its host lacks the kind")?.wake(Some(record))
    }

    fn replay(&self, record: &EntityRecord) -> Result<(Box<dyn ErasedEntity>, Bytes), String> {
        let entity = self.wake(record)?;
        if let Some(name) = entity.unknown() {
            return Err(unknown_field(name));
        }
        let state = entity.state().map_err(|cause| format!("its rebuilt state cannot be saved: {cause}"))?;
        Ok((entity, state))
    }

    /// It writes no base, so that a rebuild with a faulty `apply` can be mended by another one.
    fn replace(
        &mut self,
        rebuilt: &dyn ErasedEntity,
        state: Bytes,
        base: u64,
    ) -> Result<HistoryReply, Failed> {
        let (rows, present) = (self.rows, self.wake(&self.record).ok());
        let before = present.as_ref().and_then(|it| it.encoded()).map(BytesMut::freeze).unwrap_or_default();
        let after = rebuilt.encoded().map(BytesMut::freeze).unwrap_or_default();
        // Equal maps may differ in their order.
        let is_same = |new: &[u8]| before == new || before == in_order_of(new, &before);
        // A saved state may read back in another form, as an untagged `f32` does.
        let read_back = || self.wake(&EntityRecord::of_state(&state)).ok()?.encoded();
        let differs = self.number > 0 && !is_same(&after) && !read_back().is_some_and(|it| is_same(&it));
        if differs {
            if let Some(name) = present.as_ref().and_then(|it| it.unknown()) {
                return Ok(HistoryReply::Refused(unknown_field(name)));
            }
            for unique in UniqueDefinition::declared(&self.kinds.settings, rows.entity) {
                if present.as_ref().map(|it| unique.value_of(it.as_any()))
                    != Some(unique.value_of(rebuilt.as_any()))
                {
                    let reason = format!("its unique value {} may change, which needs a claim", unique.name);
                    return Ok(HistoryReply::Refused(reason));
                }
            }
            if has_feed(&self.kinds.settings, rows.entity) {
                // The state has the number of the last event.
                let (now, previous) =
                    (UNIX_EPOCH + Duration::from_millis(self.now_ms), self.number.saturating_sub(1));
                self.changes.extend(entry_for(
                    rows.entity,
                    now,
                    previous,
                    &[EntityAction::State(state.clone())],
                ));
            }
            self.changes.push(set_count(rows.entity, self.number));
            // The record that waits to become a base may have the fault too.
            if rows.value(&rows.next_base_key())?.is_some() {
                self.changes.push(rows.put_next_base(None));
            }
        }
        // A state that was never saved with the fault is right again, but its index entries are not.
        if self.number > 0 {
            let mut changes =
                vec![ShardChange::Entity { name: rows.entity.to_owned(), deed: EntityAction::State(state) }];
            index_turn(self.indexes, rows.entity, rebuilt.as_any(), Some(rows.source), &mut changes)?;
            self.changes.extend(changes.into_iter().skip(usize::from(!differs)));
        }
        let shown = |it: Bytes| {
            if differs && it.len() <= SHOWN_BYTES_MAX {
                self.readable(&it).unwrap_or(it)
            } else {
                Bytes::new()
            }
        };
        Ok(HistoryReply::Rebuilt {
            base,
            last: self.number,
            differs,
            before: shown(before),
            after: shown(after),
        })
    }

    /// A state as an export shows it. The stored form has bytes for a `u128` or a `Uuid`.
    fn readable(&self, state: &[u8]) -> Option<Bytes> {
        let json =
            DeclaredKind::find(&self.kinds.settings, kind_of(self.rows.entity))?.present_version().1.json;
        let (value, _) =
            catch_unwind(AssertUnwindSafe(|| StoredJson::write(&*json.decoded(state)?))).ok()??;
        Some(encode_body(&value)).filter(|it| it.len() <= SHOWN_BYTES_MAX)
    }

    /// The same for the event in a row.
    fn readable_row(&self, key: &[u8], row: &[u8]) -> Option<Bytes> {
        if number_and_sort(key).1 == BASE {
            return None;
        }
        let kind = DeclaredKind::find(&self.kinds.settings, kind_of(self.rows.entity))?;
        let stored = decode::<StoredEvent>(row, usize::MAX).ok()?;
        readable_event(kind.present_version().1.read_event, &stored.event)
    }
}

/// An event as an export shows it.
pub(super) fn readable_event(read: ReadEventFn, stored: &[u8]) -> Option<Bytes> {
    let (value, _) = catch_unwind(AssertUnwindSafe(|| StoredJson::write(&*read(stored)?))).ok()??;
    Some(encode_body(&value)).filter(|it| it.len() <= SHOWN_BYTES_MAX)
}

/// A base replaces the record, also after a failure. An event has to follow the row before it.
fn with_row(
    record: Result<EntityRecord, String>,
    (key, value): &SortedRow,
    cursor: &mut RebuildCursor,
) -> Result<EntityRecord, String> {
    let (number, sort) = number_and_sort(key);
    let previous = std::mem::replace(&mut cursor.last, number);
    if sort == BASE {
        cursor.base = number;
        return EntityRecord::from_bytes(value.to_vec())
            .ok_or_else(|| format!("it was too large for a base at event {number}"));
    }
    if number != previous + 1 {
        return Err(gap_after(previous));
    }
    let mut record = record?;
    let stored = decode::<StoredEvent>(value, usize::MAX);
    record.push(&stored.map_err(|error| format!("event {number} cannot be read: {error}"))?.event);
    Ok(record)
}

fn gap_after(number: u64) -> String {
    format!("its history has a gap after event {number}, because a program without history has changed it")
}

fn unknown_field(name: &str) -> String {
    format!("this program would lose the stored field or variant {name:?}: list it in Entity::REMOVED")
}
