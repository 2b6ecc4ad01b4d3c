//! An ordered map and set whose copies share their entries, in chunks. They are encoded like a `BTreeMap` and a `BTreeSet`.
//!
//! A copy costs one pointer for each chunk. The first write to a chunk afterwards copies that chunk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use serde::ser::{SerializeMap, SerializeSeq};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_protocols::small_code::CollectMap;

/// Maximum number of entries in a chunk.
const CHUNK_MAX: usize = 256;

/// The map.
#[derive(Clone, Debug)]
pub(super) struct SharedMap<K, V> {
    /// In the order of their keys. None is empty.
    chunks: Vec<Arc<BTreeMap<K, V>>>,
}

/// The set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SharedSet<K>(SharedMap<K, ()>);

impl<K, V> SharedMap<K, V> {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    pub(super) fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.chunks.get(self.chunk_of(key))?.get(key)
    }

    /// The entries from this key on.
    pub(super) fn starting_at<'a>(&'a self, key: &K) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V> {
        let mut chunks = self.chunks[self.chunk_of(key)..].iter();
        let first = chunks.next().map(|chunk| chunk.range(key..));
        first.into_iter().flatten().chain(chunks.flat_map(|chunk| chunk.iter()))
    }

    /// The entries from `start` up to `end`, without `end`.
    pub(super) fn range<'a>(
        &'a self,
        start: &'a K,
        end: &'a K,
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)> {
        self.chunks[self.chunks_of(start, end)].iter().flat_map(move |chunk| chunk.range(start..end))
    }

    pub(super) fn last_up_to(&self, key: &K) -> Option<(&K, &V)> {
        self.chunks.get(self.chunk_of(key))?.range(..=key).next_back()
    }

    /// Removes the entries of [`SharedMap::range`].
    pub(super) fn remove_range(&mut self, start: &K, end: &K) {
        let chunks = self.chunks_of(start, end);
        if chunks.len() > 2 {
            self.chunks.drain(chunks.start + 1..chunks.end - 1);
        }
        for key in Vec::from_iter(self.range(start, end).map(|(key, _)| key.clone())) {
            self.remove(&key);
        }
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        if self.chunks.is_empty() {
            self.chunks.push(Arc::new(std::iter::once((key, value)).collect_map()));
            return;
        }
        let at = self.chunk_of(&key);
        let chunk = Arc::make_mut(&mut self.chunks[at]);
        chunk.insert(key, value);
        if chunk.len() > CHUNK_MAX {
            let middle = chunk.keys().nth(CHUNK_MAX / 2).expect("the chunk is full").clone();
            let upper = chunk.split_off(&middle);
            self.chunks.insert(at + 1, Arc::new(upper));
        }
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        self.remove_entry(key).map(|(_, value)| value)
    }

    pub(super) fn remove_entry(&mut self, key: &K) -> Option<(K, V)> {
        let at = self.chunk_of(key);
        self.chunks.get(at).filter(|chunk| chunk.contains_key(key))?;
        self.take(at, |chunk| chunk.remove_entry(key))
    }

    fn chunks_of(&self, start: &K, end: &K) -> Range<usize> {
        if start >= end || self.chunks.is_empty() {
            0..0
        } else {
            self.chunk_of(start)..self.chunk_of(end) + 1
        }
    }

    /// The only chunk that can have the key. Zero if there are none.
    fn chunk_of(&self, key: &K) -> usize {
        let begun =
            self.chunks.partition_point(|chunk| chunk.keys().next().is_some_and(|first| first <= key));
        begun.saturating_sub(1)
    }

    fn take(
        &mut self,
        at: usize,
        take: impl FnOnce(&mut BTreeMap<K, V>) -> Option<(K, V)>,
    ) -> Option<(K, V)> {
        let chunk = Arc::make_mut(self.chunks.get_mut(at)?);
        let entry = take(chunk);
        if chunk.is_empty() {
            self.chunks.remove(at);
        }
        entry
    }

    fn of_sorted(mut entries: impl Iterator<Item = (K, V)>) -> Self {
        let next = || Some(entries.by_ref().take(CHUNK_MAX).collect::<BTreeMap<K, V>>());
        Self {
            chunks: std::iter::from_fn(next).take_while(|chunk| !chunk.is_empty()).map(Arc::new).collect(),
        }
    }
}

impl<K: Ord + Clone> SharedSet<K> {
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
        self.0.take(0, BTreeMap::pop_first).map(|(key, ())| key)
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

impl<'de, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de> + Clone> Deserialize<'de>
    for SharedMap<K, V>
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::of_sorted(BTreeMap::<K, V>::deserialize(deserializer)?.into_iter()))
    }
}

impl<'de, K: Deserialize<'de> + Ord + Clone> Deserialize<'de> for SharedSet<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = BTreeSet::<K>::deserialize(deserializer)?;
        Ok(Self(SharedMap::of_sorted(keys.into_iter().map(|key| (key, ())))))
    }
}

#[cfg(test)]
mod tests {
    use synod_protocols::prng::Prng;

    use super::*;
    use crate::wire::{decode, encode_body};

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
    fn a_write_after_a_copy_copies_one_chunk() {
        let mut map = SharedMap::default();
        (0..10_000).for_each(|key| map.insert(key, ()));
        let copy = map.clone();
        map.remove(&5_000);
        map.remove(&10_000);
        let copied = map.chunks.iter().zip(&copy.chunks).filter(|(own, other)| !Arc::ptr_eq(own, other));
        assert_eq!(copied.map(|(own, _)| own.len()).collect::<Vec<_>>(), [CHUNK_MAX / 2 - 1]);
    }
}
