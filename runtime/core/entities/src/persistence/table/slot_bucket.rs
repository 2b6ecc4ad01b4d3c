//! The slots of one bucket. A search for an entity hashes its name, and only a scan sorts the names.
//!
//! Side records stay in order all the time, because an erasure and the start of a tenure look for them by their prefixes.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::OnceLock;

use indexmap::IndexMap;

use crate::persistence::table::slot::TableSlot;
use crate::persistence::table::slot_name::SlotName;

/// Begins the name of each side record.
const SIDE_PREFIX: &[u8] = b"#:";

#[derive(Clone, Default)]
pub(super) struct SlotBucket {
    /// Entities and their counts. Users choose these names, so the hash has a random seed. The order of iteration does not depend on it.
    hashed: IndexMap<SlotName, TableSlot, foldhash::fast::RandomState>,
    /// The indexes in `hashed` by name, from a scan until a name is added or removed.
    order: OnceLock<Box<[u32]>>,
    side: BTreeMap<SlotName, TableSlot>,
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
            self.order.take();
            new()
        })
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<TableSlot> {
        if is_side(name) {
            return self.side.remove(name);
        }
        self.order.take();
        self.hashed.swap_remove(name)
    }

    pub(super) fn retain(&mut self, mut stays: impl FnMut(&SlotName, &mut TableSlot) -> bool) {
        self.order.take();
        self.side.retain(&mut stays);
        self.hashed.retain(&mut stays);
        self.hashed.shrink_to(2 * self.hashed.len());
    }

    /// All slots, in no particular order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&SlotName, &TableSlot)> {
        self.hashed.iter().chain(&self.side)
    }

    /// The slots with this prefix that follow `last`, by name.
    pub(super) fn sorted<'a>(
        &'a self,
        prefix: &'a str,
        last: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a str, &'a TableSlot)> {
        let from = last.filter(|last| *last >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let from = from.map(str::as_bytes);
        let order = if is_side(prefix.as_bytes()) { &[] } else { self.order() };
        let skipped = order.partition_point(|index| match from {
            Bound::Included(from) => self.at(*index).0.as_slice() < from,
            Bound::Excluded(from) => self.at(*index).0.as_slice() <= from,
            Bound::Unbounded => false,
        });
        let mut hashed = order[skipped..].iter().map(|index| self.at(*index)).peekable();
        let mut side = self.side.range::<[u8], _>((from, Bound::Unbounded)).peekable();
        let merged = std::iter::from_fn(move || {
            hashed.next_if(|own| side.peek().is_none_or(|other| own.0 < other.0)).or_else(|| side.next())
        });
        merged.map(|(name, slot)| (&**name, slot)).take_while(move |(name, _)| name.starts_with(prefix))
    }

    fn order(&self) -> &[u32] {
        self.order.get_or_init(|| {
            let mut order = Box::from_iter(0..self.hashed.len() as u32);
            order.sort_unstable_by_key(|index| self.at(*index).0);
            order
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
        for _ in 0..2_000 {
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
            let (prefix, last) = (*rng.pick(&prefixes).unwrap(), rng.chance(0.5).then(|| any(&mut rng)));
            let expected = model.iter().filter(|it| it.starts_with(prefix) && Some(*it) > last.as_ref());
            let found = bucket.sorted(prefix, last.as_deref()).map(|(name, _)| name);
            assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{prefix:?} after {last:?}");
        }
    }
}
