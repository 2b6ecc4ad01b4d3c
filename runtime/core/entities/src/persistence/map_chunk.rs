//! Adjacent entries of a [`SharedMap`](super::shared_map::SharedMap).
//!
//! Each key that a search follows may miss the processor's cache. So a chunk has a copy of the beginning of its first key, and an entry
//! has the eight bytes behind the prefix that its chunk shares. A search reads a key itself only if these are equal.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

/// With this many, a chunk fills one line of the cache.
const PREFIX_BYTES: usize = 55;

pub(super) trait MapKey: Ord + Clone {
    /// Of two keys with different bytes, the one with the smaller bytes has to be smaller.
    fn sort_bytes(&self) -> &[u8] {
        &[]
    }
}

/// The first bytes of a key, filled up with zeros.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MapPrefix([u8; PREFIX_BYTES]);

/// A clone shares its entries until one of them changes.
#[derive(Clone, Debug)]
pub(super) struct MapChunk<K, V> {
    first: MapPrefix,
    /// All keys begin with so many bytes of `first`.
    shared: u8,
    entries: Arc<Vec<ChunkEntry<K, V>>>,
}

#[derive(Clone, Debug)]
struct ChunkEntry<K, V> {
    abbreviation: u64,
    key: K,
    value: V,
}

impl MapKey for Bytes {
    fn sort_bytes(&self) -> &[u8] {
        self
    }
}

impl MapPrefix {
    pub(super) fn of(key: &impl MapKey) -> Self {
        Self(padded(key.sort_bytes()))
    }
}

impl<K, V> MapChunk<K, V> {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn at(&self, at: usize) -> (&K, &V) {
        (&self.entries[at].key, &self.entries[at].value)
    }

    pub(super) fn entries(&self, range: Range<usize>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.entries[range].iter().map(|entry| (&entry.key, &entry.value))
    }
}

impl<K: MapKey, V: Clone> MapChunk<K, V> {
    pub(super) fn of_sorted(entries: impl Iterator<Item = (K, V)>) -> Self {
        let mut chunk = Self::default();
        entries.for_each(|(key, value)| chunk.insert(chunk.len(), key, value));
        chunk
    }

    /// Whether its first key is at most `key`, which has this prefix.
    pub(super) fn begins_by(&self, key: &K, prefix: &MapPrefix) -> bool {
        self.first.cmp(prefix).then_with(|| self.entries[0].key.cmp(key)).is_le()
    }

    /// The result of a binary search.
    pub(super) fn search(&self, key: &K) -> Result<usize, usize> {
        let (bytes, shared) = (key.sort_bytes(), &self.first.0[..usize::from(self.shared)]);
        if !bytes.starts_with(shared) {
            return Err(if bytes < shared { 0 } else { self.len() });
        }
        let abbreviation = abbreviation_of(key, self.shared);
        self.entries.binary_search_by(|it| it.abbreviation.cmp(&abbreviation).then_with(|| it.key.cmp(key)))
    }

    pub(super) fn replace(&mut self, at: usize, value: V) -> V {
        std::mem::replace(&mut Arc::make_mut(&mut self.entries)[at].value, value)
    }

    pub(super) fn insert(&mut self, at: usize, key: K, value: V) {
        let entry = ChunkEntry { abbreviation: abbreviation_of(&key, self.shared), key, value };
        Arc::make_mut(&mut self.entries).insert(at, entry);
        if at == 0 || at + 1 == self.len() {
            self.update_prefix();
        }
    }

    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let lower = Arc::make_mut(&mut self.entries);
        let entries = Arc::new(lower.split_off(at));
        lower.shrink_to_fit();
        let mut upper = Self { first: self.first.clone(), shared: self.shared, entries };
        self.update_prefix();
        upper.update_prefix();
        upper
    }

    /// Removes these entries, and gives the first.
    pub(super) fn take(&mut self, range: Range<usize>) -> Option<(K, V)> {
        let (entries, takes_first) = (Arc::make_mut(&mut self.entries), range.start == 0);
        let first = entries.drain(range).next();
        if entries.capacity() > 2 * entries.len() + 4 {
            entries.shrink_to(entries.len() + entries.len() / 2);
        }
        if takes_first {
            self.update_prefix();
        }
        first.map(|entry| (entry.key, entry.value))
    }

    fn update_prefix(&mut self) {
        let Some((first, last)) = self.entries.first().zip(self.entries.last()) else { return };
        let pairs = first.key.sort_bytes().iter().zip(last.key.sort_bytes()).take(PREFIX_BYTES);
        let shared = pairs.take_while(|(one, other)| one == other).count() as u8;
        self.first = MapPrefix::of(&first.key);
        if std::mem::replace(&mut self.shared, shared) != shared {
            for entry in Arc::make_mut(&mut self.entries) {
                entry.abbreviation = abbreviation_of(&entry.key, shared);
            }
        }
    }
}

impl<K, V> Default for MapChunk<K, V> {
    fn default() -> Self {
        Self { first: MapPrefix([0; _]), shared: 0, entries: Arc::default() }
    }
}

fn abbreviation_of(key: &impl MapKey, shared: u8) -> u64 {
    u64::from_be_bytes(padded(key.sort_bytes().get(usize::from(shared)..).unwrap_or_default()))
}

fn padded<const LENGTH: usize>(bytes: &[u8]) -> [u8; LENGTH] {
    bytes.first_chunk().copied().unwrap_or_else(|| {
        let mut all = [0; LENGTH];
        all[..bytes.len()].copy_from_slice(bytes);
        all
    })
}
