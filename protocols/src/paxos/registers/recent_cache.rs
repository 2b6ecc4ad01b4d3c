//! A cache of recently used values, bounded in bytes.
//!
//! Two generations: what is used moves to the young one, and when that is full the old one is forgotten. Nothing is sorted by use.

use std::collections::BTreeMap;

use bytes::Bytes;

/// Values that were used lately.
#[derive(Clone, Debug)]
pub(crate) struct RecentCache<V> {
    young: BTreeMap<Bytes, (V, usize)>,
    old: BTreeMap<Bytes, (V, usize)>,
    /// Of the young ones.
    bytes: usize,
    /// Of all.
    limit: usize,
}

impl<V> RecentCache<V> {
    /// What an entry takes beside its key and contents. The nodes of a tree may be half empty.
    const OVERHEAD_BYTES: usize = 2 * size_of::<(Bytes, (V, usize))>() + 64;

    pub(crate) const fn new(limit: usize) -> Self {
        Self { young: BTreeMap::new(), old: BTreeMap::new(), bytes: 0, limit }
    }

    /// The value of a key, which counts as a use.
    pub(crate) fn get(&mut self, key: &Bytes) -> Option<&mut V> {
        if let Some((value, bytes)) = self.old.remove(key) {
            self.bytes += bytes;
            self.young.insert(key.clone(), (value, bytes));
        }
        self.young.get_mut(key).map(|(value, _)| value)
    }

    /// Keeps a value. Forgets old ones where there is no room, but for those that have to be `kept`.
    pub(crate) fn insert(&mut self, key: Bytes, value: V, bytes: usize, kept: impl Fn(&V) -> bool) {
        let bytes = bytes + Self::OVERHEAD_BYTES;
        self.remove(&key);
        if self.bytes + bytes > self.limit / 2 {
            let mut old = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
            self.bytes = 0;
            old.retain(|_, (value, _)| kept(value));
            self.bytes = old.values().map(|(_, bytes)| bytes).sum();
            self.young = old;
        }
        self.bytes += bytes;
        self.young.insert(key, (value, bytes));
    }

    /// Takes the value of a key out.
    pub(crate) fn remove(&mut self, key: &Bytes) -> Option<V> {
        if let Some((value, bytes)) = self.young.remove(key) {
            self.bytes -= bytes;
            return Some(value);
        }
        self.old.remove(key).map(|(value, _)| value)
    }

    /// Takes all of them out.
    pub(crate) fn clear(&mut self) {
        (self.young, self.old, self.bytes) = (BTreeMap::new(), BTreeMap::new(), 0);
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.young.len() + self.old.len()
    }
}
