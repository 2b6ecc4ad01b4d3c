//! The rows that a query selects in each shard.

use std::ops::Bound;

use bytes::Bytes;

use crate::features::indexes::host::HostedIndex;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{IndexSelection, KeyBound};
use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::order::OrderCheck;
use crate::naming::keys::parts::{split_key, text_part, text_prefix};
use crate::persistence::key_range::KeyRange;
use crate::persistence::rows::keys::{RowOrder, RowSpan};

pub(super) struct SelectedRange {
    /// Begins each row: the name of the index, and the placement key if it is placed.
    pub(super) row_prefix: Bytes,
    /// The query's prefix, as the index stores it.
    pub(super) prefix: Vec<u8>,
    pub(super) entries: KeyRange,
    pub(super) order: RowOrder,
    pub(super) order_check: OrderCheck,
}

impl SelectedRange {
    /// Each condition only narrows the range, so no bound or cursor leads out of the prefix or the placement key.
    pub(super) fn new(index: &HostedIndex, selection: &IndexSelection) -> Result<Self, IndexError> {
        let place = match (&selection.within, index.definition.is_placed) {
            (Some(place), true) => text_part(place),
            (None, false) => Vec::new(),
            (None, true) => {
                return Err(IndexError::invalid("the index is placed: name a placement key with `within`"));
            }
            (Some(_), false) => {
                return Err(IndexError::invalid("`within` needs an index with `#[index(placed)]`"));
            }
        };
        let key_of = |parts: &[u8]| stored_key(index, selection, parts);
        let bound_of = |bound: &Option<KeyBound>| match bound {
            Some(KeyBound { parts, is_included: true }) => key_of(parts).map(Bound::Included),
            Some(KeyBound { parts, is_included: false }) => key_of(parts).map(Bound::Excluded),
            None => Ok(Bound::Unbounded),
        };
        let mut beginning = key_of(&[])?;
        let prefix = beginning.bytes.clone();
        beginning.bytes.extend(selection.starts_with.as_deref().map(text_prefix).unwrap_or_default());
        let (start, end) = (bound_of(&selection.start)?, bound_of(&selection.end)?);
        let order_check = OrderCheck::of_prefix(index.definition.flaws_of, prefix.len());
        let mut range = Self {
            row_prefix: index.rows().entry(&place),
            prefix,
            entries: KeyRange::new(&beginning, start.as_ref(), end.as_ref()),
            order: if selection.is_descending { RowOrder::Descending } else { RowOrder::Ascending },
            order_check: order_check.within(start.as_ref(), end.as_ref()).map_err(IndexError::invalid)?,
        };
        if let Some(cursor) = &selection.after {
            range.entries.continue_after(&range.position_of(cursor, selection), range.order);
        }
        if let Some(cursor) = &selection.until {
            range.entries.end_at(&range.position_of(cursor, selection), range.order);
        }
        Ok(range)
    }

    /// In the order in which to read them.
    pub(super) fn row_spans(&self) -> Vec<RowSpan> {
        self.entries.row_spans(self.order, &|entry| self.row_of(entry))
    }

    /// The shortest span with all its rows. `None` if it is empty.
    pub(super) fn hull(&self) -> Option<RowSpan> {
        self.entries.hull().map(|it| RowSpan { start: self.row_of(&it.start), end: self.row_of(&it.end) })
    }

    fn row_of(&self, entry: &[u8]) -> Bytes {
        [&self.row_prefix[..], entry].concat().into()
    }

    /// The cursor of a group stands for the end of all its entries. No part begins with the last byte.
    fn position_of(&self, cursor: &[u8], selection: &IndexSelection) -> Vec<u8> {
        let has_groups = selection.grouping.is_some_and(|it| it.parts > 0);
        let Some((group, _)) = split_key(cursor).filter(|_| has_groups) else {
            return cursor.to_vec();
        };
        let end: &[u8] = if self.order == RowOrder::Ascending { &[u8::MAX] } else { &[] };
        [&self.prefix[..], group, end].concat()
    }
}

/// The query's prefix with further parts, as the index stores them.
fn stored_key(index: &HostedIndex, selection: &IndexSelection, parts: &[u8]) -> Result<DatedKey, IndexError> {
    let key = index.definition.converted(&[&selection.prefix[..], parts].concat());
    let key = key.map_err(|error| IndexError::Invalid(format!("a key does not fit the index: {error}")))?;
    // A caller with types has written its key as the index method does.
    let stored = index.definition.respelled(&key).filter(|it| selection.version.is_none() || it.bytes == key);
    Ok(stored.unwrap_or(DatedKey::without_dates(key)))
}
