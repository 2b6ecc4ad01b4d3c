//! The slots of one bucket. A search for an entity hashes its name, and only a scan sorts the names.
//!
//! Side records stay in order all the time, because an erasure and the start of a tenure look for them by their prefixes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::{Bound, RangeBounds};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use indexmap::IndexMap;

use crate::persistence::table::slot::TableSlot;
use crate::persistence::table::slot_name::SlotName;

/// Begins the name of each side record.
const SIDE_PREFIX: &[u8] = b"#:";
/// A scan passes over all names. After so many pages without a change of the names, sorting them once is cheaper.
const UNSORTED_PAGES_MAX: u32 = 8;

#[derive(Clone, Default)]
pub(super) struct SlotBucket {
    /// Entities and their counts. Users choose these names, so the hash has a random seed. The order of iteration does not depend on it.
    hashed: IndexMap<SlotName, TableSlot, foldhash::fast::RandomState>,
    order: ScanOrder,
    side: BTreeMap<SlotName, TableSlot>,
}

/// It lasts until a name is added or removed.
#[derive(Default)]
struct ScanOrder {
    /// The number of scans that have continued an earlier one.
    pages: AtomicU32,
    /// The indexes of the hashed slots by name.
    sorted: OnceLock<Box<[u32]>>,
}

/// A bucket is copied only to be changed.
impl Clone for ScanOrder {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl SlotBucket {
    pub(super) fn len(&self) -> usize {
        self.hashed.len() + self.side.len()
    }

    pub(super) fn get(&self, name: &[u8]) -> Option<&TableSlot> {
        if is_side(name) { self.side.get(name) } else { self.hashed.get(name) }
    }

    pub(super) fn get_mut(&mut self, name: &[u8]) -> Option<&mut TableSlot> {
        if is_side(name) { self.side.get_mut(name) } else { self.hashed.get_mut(name) }
    }

    /// The slot of a name. If there is none, it adds the result of `new`.
    pub(super) fn get_or_add(&mut self, name: &str, new: impl FnOnce() -> TableSlot) -> &mut TableSlot {
        if is_side(name.as_bytes()) {
            return self.side.entry(name.into()).or_insert_with(new);
        }
        self.hashed.entry(name.into()).or_insert_with(|| {
            self.order = ScanOrder::default();
            new()
        })
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<TableSlot> {
        if is_side(name) {
            return self.side.remove(name);
        }
        self.order = ScanOrder::default();
        self.hashed.swap_remove(name)
    }

    pub(super) fn retain(&mut self, mut stays: impl FnMut(&SlotName, &mut TableSlot) -> bool) {
        self.order = ScanOrder::default();
        self.side.retain(&mut stays);
        self.hashed.retain(&mut stays);
        self.hashed.shrink_to(2 * self.hashed.len());
    }

    /// The names that begin like those of side records.
    pub(super) fn side_names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.side.keys().map(|name| &**name)
    }

    /// All slots, in no particular order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&SlotName, &TableSlot)> {
        self.hashed.iter().chain(&self.side)
    }

    /// The slots with this prefix that follow `last`, by name. It may leave out those that have not changed after the given generation.
    pub(super) fn sorted<'a>(
        &'a self,
        prefix: &'a str,
        last: Option<&'a str>,
        changed_after: Option<u32>,
    ) -> impl Iterator<Item = (&'a str, &'a TableSlot)> {
        let from = last.filter(|last| *last >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let range = (from.map(str::as_bytes), Bound::Unbounded);
        let is_in_range = move |name: &SlotName| RangeBounds::<[u8]>::contains(&range, name.as_slice());
        let indexes: Box<dyn Iterator<Item = u32>> = if is_side(prefix.as_bytes()) {
            Box::new(std::iter::empty())
        } else if last.is_some() && self.order.pages.fetch_add(1, Ordering::Relaxed) >= UNSORTED_PAGES_MAX {
            let sorted = self.sorted_indexes();
            Box::new(sorted[sorted.partition_point(|it| !is_in_range(self.at(*it).0))..].iter().copied())
        } else {
            let wanted = (0..).zip(&self.hashed).filter(|(_, (name, slot))| {
                Some(slot.changed) > changed_after
                    && name.as_slice().starts_with(prefix.as_bytes())
                    && is_in_range(name)
            });
            let mut heap = BinaryHeap::from_iter(wanted.map(|(index, (name, _))| Reverse((name, index))));
            Box::new(std::iter::from_fn(move || heap.pop().map(|Reverse((_, index))| index)))
        };
        let mut hashed = indexes.map(|index| self.at(index)).peekable();
        let mut side = self.side.range::<[u8], _>(range).peekable();
        let merged = std::iter::from_fn(move || {
            hashed.next_if(|own| side.peek().is_none_or(|other| own.0 < other.0)).or_else(|| side.next())
        });
        merged.map(|(name, slot)| (&**name, slot)).take_while(move |(name, _)| name.starts_with(prefix))
    }

    fn sorted_indexes(&self) -> &[u32] {
        self.order.sorted.get_or_init(|| {
            let mut indexes = Box::from_iter(0..self.hashed.len() as u32);
            indexes.sort_unstable_by_key(|index| self.at(*index).0);
            indexes
        })
    }

    fn at(&self, index: u32) -> (&SlotName, &TableSlot) {
        self.hashed.get_index(index as usize).expect("each change of the names drops the order")
    }
}

fn is_side(name: &[u8]) -> bool {
    name.starts_with(SIDE_PREFIX)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use synod_protocols::prng::Prng;

    use super::*;

    #[test]
    fn a_scan_gives_the_names_in_order_after_any_changes() {
        let prefixes = ["", "#", "#1/", "#:", "#:a/", "#k/", "k/", "k/a name that is not stored inline "];
        let (mut bucket, mut model, mut rng) = (SlotBucket::default(), BTreeSet::new(), Prng::new(1));
        let any = |rng: &mut Prng| format!("{}{}", rng.pick(&prefixes).unwrap(), rng.below(12));
        for _ in 0..600 {
            let name = any(&mut rng);
            match rng.below(20) {
                0 => {
                    bucket.retain(|it, _| !it.ends_with('7'));
                    model.retain(|it: &String| !it.ends_with('7'));
                }
                1..8 => assert_eq!(bucket.remove(name.as_bytes()).is_some(), model.remove(&name)),
                _ => {
                    bucket.get_or_add(&name, TableSlot::default);
                    model.insert(name);
                }
            }
            for _ in 0..*rng.pick(&[1, 1, 30]).unwrap() {
                let (prefix, last) = (*rng.pick(&prefixes).unwrap(), rng.chance(0.8).then(|| any(&mut rng)));
                let expected = model.iter().filter(|it| it.starts_with(prefix) && Some(*it) > last.as_ref());
                let found = bucket.sorted(prefix, last.as_deref(), None).map(|(name, _)| name);
                assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{prefix:?} after {last:?}");
            }
        }
    }
}
