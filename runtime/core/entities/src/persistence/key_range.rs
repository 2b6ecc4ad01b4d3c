//! [`KeyRange`]: the keys of a collection or an index that lie between two bounds.

use std::cmp::Ordering;
use std::ops::Bound;

use bytes::Bytes;
use synod_protocols::small_code::SortCold;

use crate::naming::keys::dates::{DatedKey, compare_keys_by_date, order_breaks};
use crate::persistence::rows::keys::{RowOrder, RowSpan};

/// Spans of encoded keys. There are several only if the keys have dates, whose bytes do not always sort like their values.
#[derive(Clone)]
pub(crate) struct KeyRange {
    /// In ascending order of their values. None is empty.
    spans: Vec<RowSpan>,
    pub(crate) date_prefixes: Vec<Bytes>,
}

/// What changes at a place in the order of bytes.
#[derive(Clone, Copy)]
enum RangeEdge {
    /// The keys begin or cease to have the prefix.
    Prefix,
    /// Their values change to the other side of that bound.
    Start,
    End,
    /// Only the span ends.
    Break,
}

impl KeyRange {
    /// The keys that have the prefix, and are within the bounds. Each bound stands for all keys that begin with it.
    pub(crate) fn new(prefix: &DatedKey, start: Bound<&DatedKey>, end: Bound<&DatedKey>) -> Self {
        let all = RowSpan::of_prefix(&prefix.bytes);
        let of = |key: &DatedKey| RowSpan::of_prefix(&key.bytes);
        let first = match start {
            Bound::Included(key) => of(key).start,
            Bound::Excluded(key) => of(key).end,
            Bound::Unbounded => all.start.clone(),
        };
        let last = match end {
            Bound::Included(key) => of(key).end,
            Bound::Excluded(key) => of(key).start,
            Bound::Unbounded => all.end.clone(),
        };
        let mut date_prefixes = Vec::from_iter(prefix.date_prefixes());
        let mut edges = Vec::new();
        for (bound, edge) in [(start, RangeEdge::Start), (end, RangeEdge::End)] {
            let (Bound::Included(key) | Bound::Excluded(key)) = bound else { continue };
            date_prefixes.extend(key.date_prefixes());
            edges.extend(key.misordered().into_iter().map(|at| (at, edge)));
        }
        if date_prefixes.is_empty() {
            let span = Some(all.within(&RowSpan { start: first, end: last })).filter(|it| !it.is_empty());
            return Self { spans: Vec::from_iter(span), date_prefixes };
        }
        edges.extend([(all.start, RangeEdge::Prefix), (all.end, RangeEdge::Prefix)]);
        edges.extend([(first, RangeEdge::Start), (last, RangeEdge::End)]);
        edges.extend(date_prefixes.iter().flat_map(|it| order_breaks(it)).map(|at| (at, RangeEdge::Break)));
        let mut spans = spans_between(edges);
        spans.sort_cold_by(|one, other| compare_keys_by_date(&date_prefixes, &one.start, &other.start));
        Self { spans, date_prefixes }
    }

    pub(crate) fn with_prefix(prefix: &DatedKey) -> Self {
        Self::new(prefix, Bound::Unbounded, Bound::Unbounded)
    }

    /// The shortest span with all its keys. `None` if it is empty.
    pub(crate) fn hull(&self) -> Option<RowSpan> {
        let start = self.spans.iter().map(|span| &span.start).min()?.clone();
        let end = self.spans.iter().map(|span| &span.end).max()?.clone();
        Some(RowSpan { start, end })
    }

    /// The ascending order of two keys.
    pub(crate) fn compare(&self, one: &[u8], other: &[u8]) -> Ordering {
        compare_keys_by_date(&self.date_prefixes, one, other)
    }

    /// Keeps the part that follows a key in this order.
    pub(crate) fn continue_after(&mut self, key: &[u8], order: RowOrder) {
        let Self { spans, date_prefixes } = self;
        spans.retain_mut(|span| {
            if *span.start <= *key && *key < *span.end {
                *span = span.clone().after(key, order);
                return !span.is_empty();
            }
            compare_keys_by_date(date_prefixes, &span.start, key).is_gt() == (order == RowOrder::Ascending)
        });
    }

    /// Keeps the part up to a key in this order, with that key.
    pub(crate) fn end_at(&mut self, key: &[u8], order: RowOrder) {
        let (own, date_prefixes) = (RowSpan::of_key(key), &self.date_prefixes);
        self.spans.retain_mut(|span| {
            if *span.start <= *key && *key < *span.end {
                *span = span.clone().through(&own, order);
                return true;
            }
            compare_keys_by_date(date_prefixes, &span.start, key).is_lt() == (order == RowOrder::Ascending)
        });
    }

    /// The spans of rows, in the order in which to read them. `row_key` puts the same bytes before each key.
    pub(crate) fn row_spans(&self, order: RowOrder, row_key: &dyn Fn(&[u8]) -> Bytes) -> Vec<RowSpan> {
        let of_rows = |span: &RowSpan| RowSpan { start: row_key(&span.start), end: row_key(&span.end) };
        let mut spans = Vec::from_iter(self.spans.iter().map(of_rows));
        if order == RowOrder::Descending {
            spans.reverse();
        }
        spans
    }
}

fn spans_between(mut edges: Vec<(Bytes, RangeEdge)>) -> Vec<RowSpan> {
    edges.sort_cold_by(|one, other| one.0.cmp(&other.0));
    let (mut has_prefix, mut is_after_start, mut is_after_end) = (false, false, false);
    let mut spans = Vec::new();
    for ((start, edge), (end, _)) in edges.iter().zip(&edges[1..]) {
        match edge {
            RangeEdge::Prefix => has_prefix = !has_prefix,
            RangeEdge::Start => is_after_start = !is_after_start,
            RangeEdge::End => is_after_end = !is_after_end,
            RangeEdge::Break => {}
        }
        if has_prefix && is_after_start && !is_after_end && start < end {
            spans.push(RowSpan { start: start.clone(), end: end.clone() });
        }
    }
    spans
}
