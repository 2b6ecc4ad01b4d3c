//! The values that write-behind has accepted and not written: the latest one of each key. Has no tasks and no clock.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

/// The position of a write among all writes of a cache, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WriteNumber(u64);

/// Unwritten values by key. A value stays here until the store has acknowledged it.
pub(super) struct WriteQueue<K, V> {
    dirty: HashMap<K, DirtyValue<V>>,
    /// `oldest` of each value.
    order: BTreeSet<WriteNumber>,
    last: WriteNumber,
}

struct DirtyValue<V> {
    value: V,
    /// The first write of the key that the store has not acknowledged.
    oldest: WriteNumber,
    /// The first write since the latest attempt began.
    unsent: Option<WriteNumber>,
}

impl<K: Hash + Eq, V: Clone> WriteQueue<K, V> {
    pub(super) fn new() -> Self {
        Self { dirty: HashMap::new(), order: BTreeSet::new(), last: WriteNumber::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.dirty.len()
    }

    pub(super) fn value(&self, key: &K) -> Option<V> {
        self.dirty.get(key).map(|dirty| dirty.value.clone())
    }

    /// The latest write.
    pub(super) fn last(&self) -> WriteNumber {
        self.last
    }

    /// The store has all writes up to this one, or newer values of their keys.
    pub(super) fn written(&self) -> WriteNumber {
        self.order.first().map_or(self.last, |oldest| WriteNumber(oldest.0 - 1))
    }

    /// Replaces the value of a queued key and returns the old one. Gives the new one back if the key is not queued.
    pub(super) fn merge(&mut self, key: &K, value: V) -> Result<V, V> {
        let Some(dirty) = self.dirty.get_mut(key) else { return Err(value) };
        self.last.0 += 1;
        dirty.unsent.get_or_insert(self.last);
        Ok(std::mem::replace(&mut dirty.value, value))
    }

    /// Adds a key that is not queued.
    pub(super) fn add(&mut self, key: K, value: V) -> WriteNumber {
        self.last.0 += 1;
        self.order.insert(self.last);
        self.dirty.insert(key, DirtyValue { value, oldest: self.last, unsent: None });
        self.last
    }

    /// The value for an attempt that begins now.
    pub(super) fn attempt(&mut self, key: &K) -> Option<V> {
        let dirty = self.dirty.get_mut(key)?;
        dirty.unsent = None;
        Some(dirty.value.clone())
    }

    /// The latest attempt succeeded. Returns the first write that came during it; without one the key leaves the queue.
    pub(super) fn acknowledge(&mut self, key: &K) -> Option<WriteNumber> {
        let dirty = self.dirty.get_mut(key)?;
        self.order.remove(&dirty.oldest);
        let Some(next) = dirty.unsent else {
            self.dirty.remove(key);
            return None;
        };
        dirty.oldest = next;
        self.order.insert(next);
        Some(next)
    }

    /// Takes out all values, oldest first. They never count as written.
    pub(super) fn abandon(&mut self) -> Vec<(K, V)> {
        let mut all: Vec<_> = self.dirty.drain().collect();
        all.sort_by_key(|(_, dirty)| dirty.oldest);
        all.into_iter().map(|(key, dirty)| (key, dirty.value)).collect()
    }
}
