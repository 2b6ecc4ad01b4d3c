//! Orders the keys that wait for a permit: first the one that holds the fewest, and among equals the one that has waited longest.

use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct FairQueue<K> {
    /// For each key, its permits and the number of its turn.
    ranks: BTreeMap<K, (u64, u64)>,
    order: BTreeMap<(u64, u64), K>,
    turns: u64,
}

impl<K: Ord + Clone> FairQueue<K> {
    pub(super) const fn new() -> Self {
        Self { ranks: BTreeMap::new(), order: BTreeMap::new(), turns: 0 }
    }

    /// Adds a key that holds so many permits. A key that waits already keeps its turn.
    pub(super) fn set(&mut self, key: &K, held: u64) {
        self.turns += 1;
        let rank = (held, self.remove(key).unwrap_or(self.turns));
        self.ranks.insert(key.clone(), rank);
        self.order.insert(rank, key.clone());
    }

    /// Gives the number of the key's turn, if it was waiting.
    pub(super) fn remove(&mut self, key: &K) -> Option<u64> {
        let rank = self.ranks.remove(key)?;
        self.order.remove(&rank);
        Some(rank.1)
    }

    /// The number of permits that the first key holds.
    pub(super) fn fewest_held(&self) -> Option<u64> {
        self.order.first_key_value().map(|((held, _), _)| *held)
    }

    pub(super) fn pop(&mut self) -> Option<K> {
        let (_, key) = self.order.pop_first()?;
        self.ranks.remove(&key);
        Some(key)
    }
}
