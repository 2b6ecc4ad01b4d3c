//! Changes to rows, which hide the rows of older layers and of the runs.
//!
//! Tombstones are ranges, and are kept apart from the rows. So a scan never steps through them.

use bytes::Bytes;

use crate::persistence::change::RowUpdate;
use crate::persistence::rows::keys::{RowOrder, RowSpan, is_one_key};
use crate::persistence::shared_map::SharedMap;

/// About how much memory a row or a tombstone takes beside its bytes.
const ENTRY_BYTES: usize = 192;

/// A clone shares its memory until one of them changes.
#[derive(Clone, Default)]
pub(crate) struct RowLayer {
    /// They are newer than the tombstones.
    rows: SharedMap<Bytes, Bytes>,
    /// The starts and ends of ranges that do not overlap.
    tombstones: SharedMap<Bytes, Bytes>,
    bytes: usize,
    /// The keys and values of `rows`.
    pub(super) row_bytes: usize,
}

impl RowLayer {
    pub(crate) fn apply(&mut self, change: &RowUpdate) {
        match change {
            RowUpdate::Put { key, value } => self.put(key.clone(), value.clone()),
            RowUpdate::Remove(key) => self.remove(RowSpan::of_key(key)),
            RowUpdate::Clear(prefix) => self.remove(RowSpan::of_prefix(prefix)),
        }
    }

    pub(super) fn put(&mut self, key: Bytes, value: Bytes) {
        let key_bytes = key.len();
        self.bytes += size_of_entry((&key, &value));
        self.row_bytes += key_bytes + value.len();
        if let Some(old) = self.rows.insert(key, value) {
            self.bytes -= ENTRY_BYTES + key_bytes + old.len();
            self.row_bytes -= key_bytes + old.len();
        }
    }

    /// Removes its own rows, and hides older ones.
    pub(crate) fn remove(&mut self, mut span: RowSpan) {
        if span.is_empty() {
            return;
        }
        self.drop_rows(&span);
        span.start = self.tombstone_at(&span.start).map_or(&span.start, |(start, _)| start).clone();
        let last = self.tombstones.range(&span.start, &span.end).next_back();
        span.end = last.map_or(&span.end, |(_, end)| end.max(&span.end)).clone();
        self.bytes -= remove_entries(&mut self.tombstones, &span);
        debug_assert!(self.tombstone_at(&span.start).is_none(), "tombstones do not overlap");
        self.bytes += size_of_entry((&span.start, &span.end));
        self.tombstones.insert(span.start, span.end);
    }

    /// Removes its own rows without a tombstone.
    pub(super) fn drop_rows(&mut self, span: &RowSpan) {
        self.row_bytes -= self.rows(span).map(|(key, value)| key.len() + value.len()).sum::<usize>();
        self.bytes -= remove_entries(&mut self.rows, span);
    }

    /// The same for one row.
    pub(super) fn drop_row(&mut self, key: &Bytes) {
        if let Some(value) = self.rows.remove(key) {
            self.row_bytes -= key.len() + value.len();
            self.bytes -= size_of_entry((key, &value));
        }
    }

    pub(super) fn absorb(&mut self, newer: &Self) {
        for (start, end) in newer.tombstones.iter() {
            self.remove(RowSpan { start: start.clone(), end: end.clone() });
        }
        newer.rows.iter().for_each(|(key, value)| self.put(key.clone(), value.clone()));
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(crate) fn rows<'a>(
        &'a self,
        span: &'a RowSpan,
    ) -> impl DoubleEndedIterator<Item = (&'a Bytes, &'a Bytes)> {
        self.rows.range(&span.start, &span.end)
    }

    /// The new value, or `Some(None)` if it removes the row.
    pub(super) fn get(&self, key: &Bytes) -> Option<Option<&Bytes>> {
        self.rows.get(key).map(Some).or_else(|| self.tombstone_at(key).map(|_| None))
    }

    /// Whether it replaces or removes an older row with this key.
    pub(super) fn hides(&self, key: &Bytes) -> bool {
        self.get(key).is_some()
    }

    /// Whether one tombstone hides all of these keys.
    pub(super) fn covers(&self, span: &RowSpan) -> bool {
        self.tombstone_at(&span.start).is_some_and(|(_, end)| *end >= span.end)
    }

    /// Whether it hides any of these keys.
    pub(super) fn touches(&self, span: &RowSpan) -> bool {
        self.rows(span).next().is_some()
            || self.tombstone_at(&span.start).is_some()
            || self.tombstones.range(&span.start, &span.end).next().is_some()
    }

    /// The span without a tombstone at its beginning in this order.
    pub(super) fn skip_removed(&self, span: RowSpan, order: RowOrder) -> RowSpan {
        let removed = match order {
            RowOrder::Ascending => self.tombstone_at(&span.start).map(span_of),
            RowOrder::Descending => self
                .tombstones
                .range(&Bytes::new(), &span.end)
                .next_back()
                .map(span_of)
                .filter(|it| it.end >= span.end),
        };
        match removed {
            Some(removed) => span.behind(&removed, order),
            None => span,
        }
    }

    /// The keys with a tombstone of their own, and no newer row.
    pub(super) fn removed_keys<'a>(&'a self, span: &'a RowSpan) -> impl Iterator<Item = &'a Bytes> {
        let single =
            self.tombstones.range(&span.start, &span.end).filter(|(start, end)| is_one_key(start, end));
        single.map(|(key, _)| key).filter(move |key| self.rows.get(key).is_none())
    }

    /// The other tombstones.
    pub(super) fn removed_spans(&self) -> impl Iterator<Item = RowSpan> {
        self.tombstones.iter().filter(|(start, end)| !is_one_key(start, end)).map(span_of)
    }

    /// The spans that it puts or removes, and that begin within this one.
    pub(crate) fn changed_spans<'a>(&'a self, within: &'a RowSpan) -> impl Iterator<Item = RowSpan> + 'a {
        let removed = self.tombstones.range(&within.start, &within.end).map(span_of);
        self.rows(within).map(|(key, _)| RowSpan::of_key(key)).chain(removed)
    }

    /// The tombstone at this key, or the next one in this order.
    pub(super) fn next_tombstone(&self, key: &Bytes, order: RowOrder) -> Option<(&Bytes, &Bytes)> {
        match order {
            RowOrder::Ascending => self.tombstone_at(key).or_else(|| self.tombstones.starting_at(key).next()),
            RowOrder::Descending => self.tombstones.last_up_to(key),
        }
    }

    fn tombstone_at(&self, key: &Bytes) -> Option<(&Bytes, &Bytes)> {
        self.tombstones.last_up_to(key).filter(|(_, end)| key < *end)
    }
}

fn span_of((start, end): (&Bytes, &Bytes)) -> RowSpan {
    RowSpan { start: start.clone(), end: end.clone() }
}

/// Gives the memory that they took.
fn remove_entries(entries: &mut SharedMap<Bytes, Bytes>, span: &RowSpan) -> usize {
    let bytes = entries.range(&span.start, &span.end).map(size_of_entry).sum();
    entries.remove_range(&span.start, &span.end);
    bytes
}

const fn size_of_entry((key, value): (&Bytes, &Bytes)) -> usize {
    ENTRY_BYTES + key.len() + value.len()
}
