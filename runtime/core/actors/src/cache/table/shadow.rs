//! A second policy that sees the same traffic and keeps no values: tells what it would have hit.

use std::collections::HashMap;

use synod_protocols::cache::{EntryId, Evicted, Eviction, Policy};

/// The keys that another policy would keep, by their hashes.
pub(crate) struct Shadow {
    policy: Box<dyn Policy>,
    entries: HashMap<u64, EntryId>,
    evicted: Vec<Evicted>,
    pub(crate) hits: u64,
}

impl Shadow {
    pub(crate) fn new(eviction: Eviction, capacity: u64) -> Self {
        let policy = eviction.policy(capacity);
        Self { policy, entries: HashMap::new(), evicted: Vec::new(), hits: 0 }
    }

    /// A read, whatever it found.
    pub(crate) fn read(&mut self, hash: u64) {
        if let Some(&id) = self.entries.get(&hash) {
            self.policy.hit(id);
            self.hits += 1;
        }
    }

    /// The cache holds this entry, so the shadow would have it too, unless its policy says otherwise.
    pub(crate) fn offer(&mut self, hash: u64, weight: u32) {
        if self.entries.contains_key(&hash) {
            return;
        }
        let id = self.policy.insert(hash, weight, &mut self.evicted);
        for victim in self.evicted.drain(..) {
            self.entries.remove(&victim.hash);
        }
        self.entries.extend(id.map(|id| (hash, id)));
    }

    /// The entry was invalidated or has expired.
    pub(crate) fn remove(&mut self, hash: u64) {
        if let Some(id) = self.entries.remove(&hash) {
            self.policy.remove(id);
        }
    }
}
