//! The keys of one machine in order, each with the place of its record: packed leaves below a `BTreeMap`.
//!
//! An entry takes 14 bytes beside its key: key length `u16`, segment `u32`, offset `u32`, value length `u32`, key. A leaf is one piece of
//! memory with some dozens of entries, searched from its beginning.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;

use crate::keys::record::{KeyRecord, RecordPlace};

/// The size from which a leaf is split.
const LEAF_BYTES: usize = 1536;
/// A leaf grows by so many bytes at a time.
const LEAF_STEP: usize = 192;
/// The size of an entry without its key.
const ENTRY: usize = 14;
/// The longest bound that stands in the map itself.
const SHORT: usize = 22;

/// Where the newest value of a key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValuePlace {
    pub(crate) record: RecordPlace,
    /// The value's length.
    pub(crate) length: u32,
}

impl ValuePlace {
    /// The space of the record of this value and a key.
    pub(crate) fn record_bytes(&self, key: &[u8]) -> u64 {
        KeyRecord::size(key.len(), self.length as usize)
    }
}

/// Where a leaf begins: as much of a key as tells it from the one before. Its first eight bytes are compared as a number, and short ones stand in the
/// map itself, so that a search rarely has to look elsewhere.
#[derive(Clone, Debug)]
struct LeafBound {
    head: u64,
    bytes: BoundBytes,
}

#[derive(Clone, Debug)]
enum BoundBytes {
    Short([u8; SHORT], u8),
    Long(Box<[u8]>),
}

/// An ordered map from keys to places.
#[derive(Default)]
pub(crate) struct KeyTree {
    /// Leaves by a bound that is not greater than their first key; the first leaf is at the empty one.
    leaves: BTreeMap<LeafBound, Vec<u8>>,
    length: usize,
}

impl KeyTree {
    pub(crate) fn len(&self) -> usize {
        self.length
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<ValuePlace> {
        let (_, leaf) = self.leaves.range(..=LeafBound::new(key)).next_back()?;
        let at = search(leaf, key).ok()?;
        Some(place_at(leaf, at))
    }

    /// Gives a key its place, and returns the one it had.
    pub(crate) fn insert(&mut self, key: &[u8], place: ValuePlace) -> Option<ValuePlace> {
        if self.leaves.is_empty() {
            self.leaves.insert(LeafBound::new(&[]), Vec::new());
        }
        let (_, leaf) = self.leaves.range_mut(..=LeafBound::new(key)).next_back().expect("the first leaf");
        let at = match search(leaf, key) {
            Ok(at) => {
                let earlier = place_at(leaf, at);
                leaf[at + 2..at + ENTRY].copy_from_slice(&place_bytes(place));
                return Some(earlier);
            }
            Err(at) => at,
        };
        let size = ENTRY + key.len();
        if leaf.capacity() < leaf.len() + size {
            leaf.reserve_exact(size.max(LEAF_STEP));
        }
        let end = leaf.len();
        leaf.resize(end + size, 0);
        leaf.copy_within(at..end, at + size);
        let length = u16::try_from(key.len()).expect("the key's length was checked");
        leaf[at..at + 2].copy_from_slice(&length.to_le_bytes());
        leaf[at + 2..at + ENTRY].copy_from_slice(&place_bytes(place));
        leaf[at + ENTRY..at + size].copy_from_slice(key);
        self.length += 1;
        if leaf.len() > LEAF_BYTES
            && let Some(middle) = middle(leaf)
        {
            let upper = leaf[middle.at..].to_vec();
            let bound = LeafBound::between(key_at(leaf, middle.before), key_at(&upper, 0));
            leaf.truncate(middle.at);
            leaf.shrink_to_fit();
            self.leaves.insert(bound, upper);
        }
        None
    }

    /// Forgets a key, and returns the place it had.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<ValuePlace> {
        let (_, leaf) = self.leaves.range_mut(..=LeafBound::new(key)).next_back()?;
        let at = search(leaf, key).ok()?;
        let place = place_at(leaf, at);
        leaf.drain(at..at + ENTRY + key.len());
        if leaf.capacity() > leaf.len() + 2 * LEAF_STEP {
            leaf.shrink_to_fit();
        }
        self.length -= 1;
        if leaf.len() < LEAF_BYTES / 4 {
            self.merge(key);
        }
        Some(place)
    }

    /// Appends a small leaf, the one of `key`, to the one before if there is room.
    fn merge(&mut self, key: &[u8]) {
        let mut below = self.leaves.range_mut(..=LeafBound::new(key));
        let (Some((bound, leaf)), Some((_, before))) = (below.next_back(), below.next_back()) else { return };
        if leaf.is_empty() || before.len() + leaf.len() <= LEAF_BYTES / 2 {
            before.reserve_exact(leaf.len());
            before.append(leaf);
            let bound = bound.clone();
            self.leaves.remove(&bound);
        }
    }

    /// The keys from a bound on, in order.
    pub(crate) fn from<'a>(
        &'a self,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = (&'a [u8], ValuePlace)> + use<'a> {
        let key = match from {
            Bound::Included(key) | Bound::Excluded(key) => key,
            Bound::Unbounded => &[],
        };
        let first = self.leaves.range(..=LeafBound::new(key)).next_back();
        let begin = first.map_or(0, |(_, leaf)| match search(leaf, key) {
            Ok(at) if matches!(from, Bound::Excluded(_)) => at + ENTRY + key.len(),
            Ok(at) | Err(at) => at,
        });
        let later = self.leaves.range((Bound::Excluded(LeafBound::new(key)), Bound::Unbounded));
        let leaves = later.map(|(_, leaf)| leaf.as_slice());
        first.map(|(_, leaf)| &leaf[begin..]).into_iter().chain(leaves).flat_map(entries)
    }
}

impl LeafBound {
    fn new(bound: &[u8]) -> Self {
        let mut short = [0; SHORT];
        let bytes = match short.get_mut(..bound.len()) {
            Some(place) => {
                place.copy_from_slice(bound);
                BoundBytes::Short(short, bound.len() as u8)
            }
            None => BoundBytes::Long(bound.into()),
        };
        Self { head: head(bound), bytes }
    }

    /// The beginning of `key` that is greater than `before`, an earlier key.
    fn between(before: &[u8], key: &[u8]) -> Self {
        let common = before.iter().zip(key).take_while(|(one, other)| one == other).count();
        Self::new(&key[..key.len().min(common + 1)])
    }

    fn bytes(&self) -> &[u8] {
        match &self.bytes {
            BoundBytes::Short(bytes, length) => &bytes[..usize::from(*length)],
            BoundBytes::Long(bytes) => bytes,
        }
    }
}

impl Ord for LeafBound {
    fn cmp(&self, other: &Self) -> Ordering {
        self.head.cmp(&other.head).then_with(|| self.bytes().cmp(other.bytes()))
    }
}

impl PartialOrd for LeafBound {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for LeafBound {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for LeafBound {}

/// The first eight bytes of a key, as a number of the same order. Zeros stand for those that are missing.
fn head(key: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    let length = key.len().min(8);
    bytes[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(bytes)
}

/// Where a key stands in a leaf, or where it would.
fn search(leaf: &[u8], key: &[u8]) -> Result<usize, usize> {
    let (mut at, wanted) = (0, head(key));
    while at < leaf.len() {
        let found = key_at(leaf, at);
        match head(found).cmp(&wanted).then_with(|| found.cmp(key)) {
            Ordering::Less => at += ENTRY + found.len(),
            Ordering::Equal => return Ok(at),
            Ordering::Greater => return Err(at),
        }
    }
    Err(at)
}

/// An entry of a leaf, and the one before it.
struct Middle {
    before: usize,
    at: usize,
}

/// The entry at or behind the middle of a leaf; none if there is only one entry before it.
fn middle(leaf: &[u8]) -> Option<Middle> {
    let (mut before, mut at) = (0, ENTRY + key_at(leaf, 0).len());
    while at < leaf.len() / 2 {
        (before, at) = (at, at + ENTRY + key_at(leaf, at).len());
    }
    (at < leaf.len()).then_some(Middle { before, at })
}

fn entries(leaf: &[u8]) -> impl Iterator<Item = (&[u8], ValuePlace)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        (at < leaf.len()).then(|| {
            let (key, place) = (key_at(leaf, at), place_at(leaf, at));
            at += ENTRY + key.len();
            (key, place)
        })
    })
}

fn key_at(leaf: &[u8], at: usize) -> &[u8] {
    let length = u16::from_le_bytes([leaf[at], leaf[at + 1]]);
    &leaf[at + ENTRY..at + ENTRY + usize::from(length)]
}

fn place_at(leaf: &[u8], at: usize) -> ValuePlace {
    let number = |from: usize| {
        u32::from_le_bytes(leaf[at + from..at + from + 4].try_into().expect("four bytes of an entry"))
    };
    ValuePlace { record: RecordPlace { segment: number(2), offset: number(6) }, length: number(10) }
}

fn place_bytes(place: ValuePlace) -> [u8; ENTRY - 2] {
    let mut bytes = [0; ENTRY - 2];
    let numbers = [place.record.segment, place.record.offset, place.length];
    for (part, number) in bytes.chunks_mut(4).zip(numbers) {
        part.copy_from_slice(&number.to_le_bytes());
    }
    bytes
}

#[cfg(test)]
mod tests {
    use synod_protocols::prng::Prng;

    use super::*;

    fn place(number: u32) -> ValuePlace {
        ValuePlace { record: RecordPlace { segment: number, offset: number / 3 }, length: number / 7 }
    }

    fn random_key(prng: &mut Prng) -> Vec<u8> {
        let length = if prng.chance(0.01) { prng.below(4096) } else { prng.below(4) };
        (0..length).map(|_| prng.below(6) as u8 * 51).collect()
    }

    fn check(tree: &KeyTree, model: &BTreeMap<Vec<u8>, ValuePlace>, key: &[u8]) {
        for from in [Bound::Unbounded, Bound::Included(key), Bound::Excluded(key)] {
            let wanted = model.range::<[u8], _>((from, Bound::Unbounded));
            assert!(tree.from(from).eq(wanted.map(|(key, place)| (key.as_slice(), *place))), "{from:?}");
        }
        assert_eq!((tree.find(key), tree.len()), (model.get(key).copied(), model.len()));
    }

    #[test]
    fn a_tree_is_an_ordered_map() {
        for seed in 0..20 {
            let mut prng = Prng::new(seed);
            let (mut tree, mut model) = (KeyTree::default(), BTreeMap::new());
            for number in 0..3000 {
                let key = random_key(&mut prng);
                // It grows, then shrinks to nothing.
                if prng.chance(if number < 1500 { 0.8 } else { 0.1 }) {
                    assert_eq!(tree.insert(&key, place(number)), model.insert(key.clone(), place(number)));
                } else {
                    let next = model.range(key.clone()..).next().map(|(next, _)| next.clone());
                    let key = next.unwrap_or_else(|| key.clone());
                    assert_eq!(tree.remove(&key), model.remove(&key));
                }
                if number % 50 == 0 {
                    check(&tree, &model, &key);
                }
            }
            for key in std::mem::take(&mut model).into_keys() {
                assert!(tree.remove(&key).is_some());
            }
            check(&tree, &model, b"");
            assert_eq!(tree.leaves.len(), 1, "small leaves are merged");
        }
    }
}
