//! Goes through layers in the order of their keys. That needs no search for each row.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::layer::RowLayer;

/// A key that lies so many rows ahead is searched for.
const STEPS_MAX: usize = 16;

/// A key and its value, or the start and the end of a tombstone.
type LayerEntry<'a> = (&'a Bytes, &'a Bytes);

/// A position in several layers, which only moves on. As an iterator, it gives the rows that no newer layer hides.
pub(super) struct LayerWalk<'a> {
    /// The newest first.
    cursors: Vec<LayerCursor<'a>>,
    order: RowOrder,
}

struct LayerCursor<'a> {
    layer: &'a RowLayer,
    row: Option<LayerEntry<'a>>,
    later_rows: Box<dyn Iterator<Item = LayerEntry<'a>> + 'a>,
    /// The first one that the walk has not passed. `None` before the first search.
    tombstone: Option<Option<LayerEntry<'a>>>,
}

impl<'a> LayerWalk<'a> {
    /// `layers` has the newest first.
    pub(super) fn new(layers: &[&'a RowLayer], span: &'a RowSpan, order: RowOrder) -> Self {
        let mut cursors = Vec::new();
        for layer in layers.iter().filter(|layer| !layer.is_empty()) {
            let mut later_rows = Box::new(order.arrange(layer.rows(span)));
            cursors.push(LayerCursor { layer, row: later_rows.next(), later_rows, tombstone: None });
            if layer.covers(span) {
                break;
            }
        }
        Self { cursors, order }
    }

    /// Whether a layer replaces or removes an older row with this key. It moves to the key.
    pub(super) fn hides(&mut self, key: &Bytes) -> bool {
        self.cursors.iter_mut().any(|it| it.has_row(key, self.order) || it.removes(key, self.order))
    }
}

impl<'a> Iterator for LayerWalk<'a> {
    type Item = LayerEntry<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        let order = self.order;
        loop {
            let heads = self.cursors.iter().enumerate().filter_map(|(depth, it)| Some((depth, it.row?)));
            // Of equal keys, it takes the first.
            let (depth, row) = heads.min_by(|(_, one), (_, other)| order.compare(one.0, other.0))?;
            let (newer, rest) = self.cursors.split_at_mut(depth);
            rest[0].advance();
            rest[1..].iter_mut().filter(|it| it.is_at(row.0)).for_each(LayerCursor::advance);
            if !newer.iter_mut().any(|it| it.removes(row.0, order)) {
                return Some(row);
            }
        }
    }
}

impl LayerCursor<'_> {
    fn advance(&mut self) {
        self.row = self.later_rows.next();
    }

    fn is_at(&self, key: &Bytes) -> bool {
        self.row.is_some_and(|(own, _)| own == key)
    }

    fn has_row(&mut self, key: &Bytes, order: RowOrder) -> bool {
        for _ in 0..STEPS_MAX {
            match self.row.map_or(Ordering::Greater, |(own, _)| order.compare(own, key)) {
                Ordering::Less => self.advance(),
                reached => return reached.is_eq(),
            }
        }
        self.layer.get(key).flatten().is_some()
    }

    /// It searches instead of stepping, because a queue leaves many more tombstones than rows.
    fn removes(&mut self, key: &Bytes, order: RowOrder) -> bool {
        let is_passed = |(start, end): LayerEntry<'_>| match order {
            RowOrder::Ascending => end <= key,
            RowOrder::Descending => key < start,
        };
        self.tombstone.take_if(|known| known.is_some_and(is_passed));
        let next = *self.tombstone.get_or_insert_with(|| self.layer.next_tombstone(key, order));
        next.is_some_and(|(start, end)| (start..end).contains(&key))
    }
}
