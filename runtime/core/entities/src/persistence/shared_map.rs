//! An ordered map and set whose copies share their entries, in chunks. They are encoded like a `BTreeMap` and a `BTreeSet`.
//!
//! A copy costs one pointer for each chunk. The first write to a chunk afterwards copies that chunk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::ser::{SerializeMap, SerializeSeq};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::persistence::map_chunk::{MapChunk, MapKey, MapPrefix};

/// A chunk with so many entries is split.
const CHUNK_MAX: usize = 128;

/// The number of a chunk, and an index in it.
type ChunkPosition = (usize, usize);

/// The map.
#[derive(Clone, Debug)]
pub(super) struct SharedMap<K, V> {
    /// In the order of their keys. None is empty.
    chunks: Vec<MapChunk<K, V>>,
}

/// The set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SharedSet<K>(SharedMap<K, ()>);

impl<K, V> SharedMap<K, V> {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.between((0, 0), (self.chunks.len(), 0))
    }

    pub(super) fn len(&self) -> usize {
        self.chunks.iter().map(MapChunk::len).sum()
    }

    fn between(&self, from: ChunkPosition, to: ChunkPosition) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let entries = move |number: usize| {
            let chunk = &self.chunks[number];
            let start = if number == from.0 { from.1 } else { 0 };
            chunk.entries(start..if number == to.0 { to.1 } else { chunk.len() })
        };
        (from.0..self.chunks.len().min(to.0 + 1)).flat_map(entries)
    }
}

impl<K: MapKey, V: Clone> SharedMap<K, V> {
    pub(super) fn get(&self, key: &K) -> Option<&V> {
        let (chunk, found) = self.search(key);
        found.ok().map(|at| self.chunks[chunk].at(at).1)
    }

    /// The entries from this key on.
    pub(super) fn starting_at<'a>(&'a self, key: &K) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V> {
        self.between(self.position_of(key), (self.chunks.len(), 0))
    }

    /// The entries from `start` up to `end`, without `end`.
    pub(super) fn range<'a>(
        &'a self,
        start: &K,
        end: &K,
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)> + use<'a, K, V> {
        let from = self.position_of(start);
        self.between(from, self.position_of(end).max(from))
    }

    pub(super) fn last_up_to(&self, key: &K) -> Option<(&K, &V)> {
        let (chunk, found) = self.search(key);
        let at = found.map_or_else(|next| next.checked_sub(1), Some)?;
        Some(self.chunks[chunk].at(at))
    }

    /// Removes the entries of [`SharedMap::range`].
    pub(super) fn remove_range(&mut self, start: &K, end: &K) {
        let (from, to) = (self.position_of(start), self.position_of(end));
        if from.0 < to.0 {
            self.take(to.0, 0..to.1);
            self.chunks.drain(from.0 + 1..to.0);
            self.take(from.0, from.1..self.chunks[from.0].len());
        } else if from < to {
            self.take(from.0, from.1..to.1);
        }
    }

    /// Gives the value that it replaces.
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (number, found) = self.search(&key);
        if self.chunks.is_empty() {
            self.chunks.push(MapChunk::default());
        }
        let chunk = &mut self.chunks[number];
        match found {
            Ok(at) => return Some(chunk.replace(at, value)),
            Err(at) => chunk.insert(at, key, value),
        }
        if chunk.len() == CHUNK_MAX {
            let upper = chunk.split_off(CHUNK_MAX / 2);
            self.chunks.insert(number + 1, upper);
        }
        None
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        self.remove_entry(key).map(|(_, value)| value)
    }

    pub(super) fn remove_entry(&mut self, key: &K) -> Option<(K, V)> {
        let (chunk, found) = self.search(key);
        let at = found.ok()?;
        self.take(chunk, at..at + 1)
    }

    /// The only chunk that can have the key, and the result of a binary search in it. Zeros if there are no chunks.
    fn search(&self, key: &K) -> (usize, Result<usize, usize>) {
        let Some(later) = self.chunks.get(1..) else { return (0, Err(0)) };
        let prefix = MapPrefix::of(key);
        let chunk = later.partition_point(|chunk| chunk.begins_by(key, &prefix));
        (chunk, self.chunks[chunk].search(key))
    }

    /// Where the key is or would be.
    fn position_of(&self, key: &K) -> ChunkPosition {
        let (chunk, Ok(at) | Err(at)) = self.search(key);
        (chunk, at)
    }

    /// Removes these entries of a chunk, and gives the first.
    fn take(&mut self, number: usize, entries: Range<usize>) -> Option<(K, V)> {
        let chunk = self.chunks.get_mut(number).filter(|_| !entries.is_empty())?;
        let first = chunk.take(entries);
        if chunk.len() == 0 {
            self.chunks.remove(number);
        }
        first
    }

    fn of_sorted(mut entries: impl Iterator<Item = (K, V)>) -> Self {
        let next = || Some(MapChunk::of_sorted(entries.by_ref().take(CHUNK_MAX / 2)));
        Self { chunks: std::iter::from_fn(next).take_while(|chunk| chunk.len() > 0).collect() }
    }
}

impl<K: MapKey> SharedSet<K> {
    pub(super) fn iter(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|(key, ())| key)
    }

    pub(super) fn first(&self) -> Option<&K> {
        self.iter().next()
    }

    pub(super) fn insert(&mut self, key: K) {
        self.0.insert(key, ());
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.0.remove(key);
    }

    pub(super) fn pop_first(&mut self) -> Option<K> {
        self.0.take(0, 0..1).map(|(key, ())| key)
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Vec::new() }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for SharedMap<K, V> {}

impl<K: Serialize, V: Serialize> Serialize for SharedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        self.iter().try_for_each(|(key, value)| map.serialize_entry(key, value))?;
        map.end()
    }
}

impl<K: Serialize> Serialize for SharedSet<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut keys = serializer.serialize_seq(Some(self.0.len()))?;
        self.0.iter().try_for_each(|(key, ())| keys.serialize_element(key))?;
        keys.end()
    }
}

impl<'de, K: Deserialize<'de> + MapKey, V: Deserialize<'de> + Clone> Deserialize<'de> for SharedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::of_sorted(BTreeMap::<K, V>::deserialize(deserializer)?.into_iter()))
    }
}

impl<'de, K: Deserialize<'de> + MapKey> Deserialize<'de> for SharedSet<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = BTreeSet::<K>::deserialize(deserializer)?;
        Ok(Self(SharedMap::of_sorted(keys.into_iter().map(|key| (key, ())))))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_protocols::prng::Prng;
    use synod_wire::{decode, encode_body};

    use super::*;

    impl MapKey for u64 {}

    #[test]
    fn they_act_and_are_encoded_like_those_of_the_standard_library_and_copies_stay_as_they_were() {
        let mut shared = (SharedMap::<u64, u64>::default(), SharedSet::<u64>::default());
        let mut plain = (BTreeMap::<u64, u64>::new(), BTreeSet::<u64>::new());
        let (mut rng, mut copies) = (Prng::new(1), Vec::new());
        for step in 0..12_000 {
            let key = rng.next_u64() % 2_000;
            if step < 6_000 && rng.next_u64() % 4 > 0 {
                shared.0.insert(key, step);
                shared.1.insert(key);
                plain.0.insert(key, step);
                plain.1.insert(key);
            } else {
                assert_eq!(shared.0.remove(&key), plain.0.remove(&key));
                shared.1.remove(&key);
                plain.1.remove(&key);
            }
            if step >= 9_000 {
                assert_eq!(shared.1.pop_first(), plain.1.pop_first());
            }
            assert_eq!(
                (shared.0.get(&(key + 1)), shared.1.first()),
                (plain.0.get(&(key + 1)), plain.1.first())
            );
            if step % 500 == 0 {
                assert!(shared.0.starting_at(&key).eq(plain.0.range(key..)));
                copies.push((shared.clone(), encode_body(&plain)));
            }
            if step == 3_000 {
                shared = decode(&encode_body(&plain), usize::MAX).unwrap();
            }
        }
        for (copy, bytes) in copies {
            assert_eq!(encode_body(&copy), bytes);
        }
    }

    #[test]
    fn ranges_are_those_of_the_standard_library() {
        let (mut shared, mut plain, mut rng) = (SharedMap::default(), BTreeMap::new(), Prng::new(2));
        for round in 0..300 {
            let (start, end) = (rng.next_u64() % 1_000, rng.next_u64() % 1_000);
            assert!(shared.range(&start, &end).rev().eq(plain.range(start..end.max(start)).rev()));
            assert_eq!(shared.last_up_to(&start), plain.range(..=start).next_back());
            shared.remove_range(&start, &end);
            plain.retain(|key, _| !(start..end).contains(key));
            assert!(shared.iter().eq(&plain));
            for _ in 0..round {
                let key = rng.next_u64() % 1_000;
                assert_eq!(shared.insert(key, round), plain.insert(key, round));
            }
        }
    }

    #[test]
    fn keys_with_long_common_prefixes_and_zeros_keep_their_order() {
        let (mut shared, mut plain, mut rng) = (SharedMap::default(), BTreeMap::new(), Prng::new(3));
        let any = |rng: &mut Prng| {
            let mut key = vec![*rng.pick(&[0, 7]).unwrap(); *rng.pick(&[0, 1, 20, 50, 70]).unwrap()];
            key.extend((0..rng.below(11)).map(|_| *rng.pick(&[0, 7, 255]).unwrap()));
            Bytes::from(key)
        };
        for step in 0..20_000 {
            let (key, other) = (any(&mut rng), any(&mut rng));
            if step % 2_500 == 0 {
                shared.remove_range(&key, &other);
                plain.retain(|it, _| !(&key..&other).contains(&it));
            } else if rng.chance(0.7) {
                assert_eq!(shared.insert(key.clone(), step), plain.insert(key, step));
            } else {
                assert_eq!(shared.remove(&key), plain.remove(&key));
            }
            assert_eq!(shared.last_up_to(&other), plain.range(..=other).next_back());
        }
        assert!(shared.chunks.len() > 10 && shared.iter().eq(&plain));
    }

    #[test]
    fn a_write_after_a_copy_copies_one_chunk() {
        let mut map = SharedMap::default();
        (0..10_000).for_each(|key| _ = map.insert(key, ()));
        let copy = map.clone();
        map.remove(&5_000);
        map.remove(&10_000);
        let copied = map
            .chunks
            .iter()
            .zip(&copy.chunks)
            .filter(|(own, other)| !std::ptr::eq(own.at(0).0, other.at(0).0));
        assert_eq!(copied.map(|(own, _)| own.len()).collect::<Vec<_>>(), [CHUNK_MAX / 2 - 1]);
    }
}
