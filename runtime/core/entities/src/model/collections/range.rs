//! [`RowRange`]: a part of a collection, which a handler reads in pages or one by one.

use std::marker::PhantomData;
use std::ops::Bound;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::error::Cause;
use synod_wire::{TraceFn, probe_type};

use crate::model::collections::compatibility::check_key;
use crate::model::collections::key_log::FollowedKeys;
use crate::model::collections::page::{CURSOR_TAG_BYTES, RowCursor, RowPage};
use crate::model::collections::stored_form::{
    StoredForm, abandon, fault, require_conversion, row_key, split_row_key, unreadable,
};
use crate::model::entity::{Entity, EntityTurn, Live};
use crate::model::turn_failure::Unhandled;
use crate::model::turn_rows::{PagesRead, RowFault};
use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::decoding::decode_key;
use crate::naming::keys::order::OrderCheck;
use crate::naming::keys::parts::KeyError;
use crate::persistence::key_range::KeyRange;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::scan::{RowScan, ScannedRows};

/// A page ends with the row that takes it to this size.
const PAGE_BYTES: usize = 256 << 10;

/// Some rows of a [`Collection`](super::collection::Collection), and their order.
#[must_use = "it reads nothing until you call `page`, `iter` or `first`"]
pub struct RowRange<K, V> {
    form: StoredForm<V>,
    rows: RawRowRange,
    key: PhantomData<fn() -> K>,
}

/// A range without its types.
struct RawRowRange {
    collection: &'static str,
    key_type: TraceFn,
    is_converted: bool,
    selection: Result<KeyRange, KeyError>,
    order: RowOrder,
    /// `None` if the order does not matter.
    order_check: Option<OrderCheck>,
    /// `None` at the end.
    next: Option<RowCursor>,
}

impl<K: DeserializeOwned, V: Serialize + DeserializeOwned> RowRange<K, V> {
    /// From the largest key to the smallest.
    pub const fn descending(mut self) -> Self {
        self.rows.order = RowOrder::Descending;
        self
    }

    /// Accepts the rows in any order that stays the same from page to page.
    ///
    /// A read needs it if its order depends on an enum whose variants are not declared alphabetically. It permits no bounds in such an enum.
    pub const fn any_order(mut self) -> Self {
        self.rows.order_check = None;
        self
    }

    /// Continues after the page that gave this cursor. `None` begins with the first row.
    pub fn after(mut self, cursor: impl Into<Option<RowCursor>>) -> Self {
        self.rows.next = Some(cursor.into().unwrap_or(RowCursor::START));
        self
    }

    /// Up to `limit` rows. A page also ends with the row that takes it to 256 KiB, so only [`RowPage::next`] tells whether it is the last.
    #[must_use]
    pub fn page<E: Entity>(self, entity: &Live<'_, E>, limit: usize) -> RowPage<K, V> {
        let page = self.read_page(entity.turn, limit, E::REMOVED);
        page.map_err(|fault| abandon(entity.turn, fault)).unwrap_or_default()
    }

    /// The rows one by one. It reads ahead in pages that grow.
    pub fn iter<E: Entity>(self, entity: &Live<'_, E>) -> impl Iterator<Item = (K, V)> {
        entity.turn.rows.note_unpaged();
        self.one_by_one(entity)
    }

    fn one_by_one<E: Entity>(mut self, entity: &Live<'_, E>) -> impl Iterator<Item = (K, V)> {
        let (turn, mut page, mut limit) = (&*entity.turn, Vec::new().into_iter(), 1_usize);
        std::iter::from_fn(move || {
            if page.as_slice().is_empty() {
                page =
                    self.rows.next_page(turn, limit).map_err(|fault| abandon(turn, fault)).ok()?.into_iter();
                limit = limit.saturating_mul(8);
            }
            self.decode(turn, &page.next()?, E::REMOVED).map_err(|fault| abandon(turn, fault)).ok()
        })
    }

    /// The first row in its order.
    #[must_use]
    pub fn first<E: Entity>(self, entity: &Live<'_, E>) -> Option<(K, V)> {
        self.one_by_one(entity).next()
    }

    pub(super) fn new(form: StoredForm<V>, selection: Result<(KeyRange, OrderCheck), KeyError>) -> Self {
        let (order, next) = (RowOrder::Ascending, Some(RowCursor::START));
        let rows = RawRowRange {
            collection: form.name,
            key_type: probe_type::<K>,
            is_converted: form.conversion.is_some(),
            order_check: selection.as_ref().ok().map(|(_, check)| *check),
            selection: selection.map(|(range, _)| range),
            order,
            next,
        };
        Self { form, rows, key: PhantomData }
    }

    pub(crate) fn read_page(
        mut self,
        turn: &EntityTurn,
        limit: usize,
        removed: &[&str],
    ) -> Result<RowPage<K, V>, RowFault> {
        let mut rows = Vec::new();
        for row in self.rows.followed_page(turn, limit)? {
            rows.push(self.decode(turn, &row, removed)?);
        }
        Ok(RowPage { rows, next: self.rows.next })
    }

    fn decode(&self, turn: &EntityTurn, row: &SortedRow, removed: &[&str]) -> Result<(K, V), RowFault> {
        let key = decode_key(key_in(row)).map_err(|error| unreadable(self.form.name, &error.0))?;
        Ok((key, self.form.value(turn, row, removed)?))
    }
}

/// The range between two encoded bounds.
pub(super) fn keys_between(
    start: Bound<Result<DatedKey, KeyError>>,
    end: Bound<Result<DatedKey, KeyError>>,
    prefix: &DatedKey,
    order_check: OrderCheck,
) -> Result<(KeyRange, OrderCheck), KeyError> {
    let [start, end] = [start, end].map(|bound| match bound {
        Bound::Included(key) => key.map(Bound::Included),
        Bound::Excluded(key) => key.map(Bound::Excluded),
        Bound::Unbounded => Ok(Bound::Unbounded),
    });
    let (start, end) = (start?, end?);
    let order_check = order_check.within(start.as_ref(), end.as_ref())?;
    Ok((KeyRange::new(prefix, start.as_ref(), end.as_ref()), order_check))
}

impl RawRowRange {
    /// The next page. If a live read follows it, it begins after that reader's last row.
    fn followed_page(&mut self, turn: &EntityTurn, limit: usize) -> Result<Vec<SortedRow>, RowFault> {
        let Some(followed) = &turn.rows.followed else { return self.next_page(turn, limit) };
        let is_followable = matches!(
            (&*followed.read.lock(), self.order),
            (PagesRead::None | PagesRead::Unpaged, RowOrder::Ascending)
        );
        let after = match followed.tail {
            Some(count) if is_followable => self.place_before_last(turn, count)?,
            Some(_) | None => followed.after.clone(),
        };
        if let Some(cursor) = self.next.as_ref().filter(|_| is_followable) {
            let last = self.later(self.key_at(cursor.last.as_deref())?, self.key_at(after.as_deref())?);
            self.next = Some(RowCursor { last: last.map(|key| self.place_of(key)), ..*cursor });
        }
        let rows = self.next_page(turn, limit)?;
        if is_followable && let Some(span) = self.selection.as_ref().ok().and_then(KeyRange::hull) {
            let keys = FollowedKeys { entity: &turn.name, collection: self.collection, span };
            let check =
                keys.check_cursor(&turn.rows, self.key_at(after.as_deref())?, followed.first_revision);
            *followed.check.lock() = Some(check.map_err(|why| (why, None))?);
        }
        let last = rows.last().map(|row| Bytes::from(self.place_of(key_in(row))));
        *followed.read.lock() = match followed.tail {
            _ if !is_followable => PagesRead::Other,
            Some(_) => PagesRead::Tail { last: last.or(after) },
            None => PagesRead::Ascending { last },
        };
        Ok(rows)
    }

    /// The place of the row that precedes the last `count` rows. `None` if the range has no more than those.
    fn place_before_last(&self, turn: &EntityTurn, mut count: usize) -> Result<Option<Bytes>, RowFault> {
        let mut backwards = Self {
            selection: self.selection.clone(),
            order: RowOrder::Descending,
            next: Some(RowCursor::START),
            ..*self
        };
        while backwards.next.is_some() {
            let page = backwards.next_page(turn, count.saturating_add(1))?;
            if let Some(row) = page.get(count) {
                return Ok(Some(Bytes::from(self.place_of(key_in(row)))));
            }
            count -= page.len();
        }
        Ok(None)
    }

    fn next_page(&mut self, turn: &EntityTurn, limit: usize) -> Result<Vec<SortedRow>, RowFault> {
        let Some(cursor) = self.next.take() else { return Ok(Vec::new()) };
        if self.is_converted {
            require_conversion(turn, self.collection);
        }
        check_key(turn, self.collection, self.key_type)?;
        let mut range = self.selection.clone().map_err(|error| self.refusal(&error))?;
        if let Some(key) = self.key_at(cursor.last.as_deref())? {
            range.continue_after(key, self.order);
        }
        let mut spans = range.row_spans(self.order, &|key| row_key(&turn.name, self.collection, key));
        // One more row shows whether another page follows.
        let rows_max = limit.saturating_add(1);
        let mut found = turn.rows.read_by(&mut || self.scan(turn, std::mem::take(&mut spans), rows_max))?;
        found.rows.truncate(limit);
        if let Some(order) = self.order_check {
            let checked = found.rows.iter().try_for_each(|row| order.check(key_in(row)));
            checked.map_err(|error| self.refusal(&error))?;
        }
        let after = |row| RowCursor { last: Some(self.place_of(key_in(row))), ..RowCursor::START };
        self.next = found.is_full.then(|| found.rows.last().map_or(cursor, after));
        Ok(found.rows)
    }

    /// The first rows of these spans, up to the size of a page.
    fn scan(
        &self,
        turn: &EntityTurn,
        spans: Vec<RowSpan>,
        rows_max: usize,
    ) -> Result<ScannedRows, Unhandled> {
        let mut found = ScannedRows::default();
        for span in spans {
            let bytes: usize = found.rows.iter().map(|(key, value)| key.len() + value.len()).sum();
            let (rows_max, bytes_max) = (rows_max - found.rows.len(), PAGE_BYTES.saturating_sub(bytes));
            let mut more = turn.rows.scan(&RowScan { span, order: self.order, rows_max, bytes_max })?;
            more.rows.splice(..0, found.rows);
            found = more;
            if found.is_full {
                break;
            }
        }
        Ok(found)
    }

    fn refusal(&self, error: &KeyError) -> RowFault {
        fault(self.collection, Cause::Encode, &format!("a range cannot be read: {error}"))
    }

    /// The later one of two keys.
    fn later<'a>(&self, one: Option<&'a [u8]>, other: Option<&'a [u8]>) -> Option<&'a [u8]> {
        let Ok(range) = &self.selection else { return None };
        one.into_iter().chain(other).max_by(|one, other| range.compare(one, other))
    }

    /// The content of a cursor at this key.
    fn place_of(&self, key: &[u8]) -> Vec<u8> {
        if self.is_converted { [&self.cursor_tag()[..], key].concat() } else { key.to_vec() }
    }

    /// The reverse. A place among the keys of an earlier collection would skip or repeat rows.
    fn key_at<'a>(&self, place: Option<&'a [u8]>) -> Result<Option<&'a [u8]>, RowFault> {
        let Some(place) = place else { return Ok(None) };
        match place.strip_prefix(&self.cursor_tag()[..]) {
            None if self.is_converted => {
                let reason = "the cursor is from before its conversion: begin with the first page";
                Err(fault(self.collection, Cause::Decode, reason))
            }
            key => Ok(key.or(Some(place))),
        }
    }

    fn cursor_tag(&self) -> [u8; CURSOR_TAG_BYTES] {
        let mut tag = [u8::MAX; CURSOR_TAG_BYTES];
        tag[1..].copy_from_slice(&crc32c::crc32c(self.collection.as_bytes()).to_be_bytes());
        tag
    }
}

fn key_in((key, _): &SortedRow) -> &[u8] {
    split_row_key(key).unwrap_or_default().1
}
