//! LRU: evicts the entry that was not read for the longest time (Mattson et al., *Evaluation techniques for storage hierarchies*,
//! IBM Systems Journal 1970, §4). Not resistant to scans: one pass over many keys empties it.

use super::nodes::{Chain, Nodes};
use super::{EntryId, Evicted, Policy};

/// Least recently used.
#[derive(Clone, Debug)]
pub(super) struct Lru {
    capacity: u64,
    nodes: Nodes,
    queue: Chain,
}

impl Lru {
    pub(super) fn new(capacity: u64) -> Self {
        Self { capacity, nodes: Nodes::new(capacity), queue: Chain::default() }
    }

    fn evict_down_to(&mut self, weight: u64, evicted: &mut Vec<Evicted>) {
        while self.queue.weight > weight {
            let Some(oldest) = self.queue.oldest() else { return };
            evicted.push(self.nodes.drop_from(&mut self.queue, oldest));
        }
    }
}

impl Policy for Lru {
    fn hit(&mut self, id: EntryId) {
        self.nodes.renew(&mut self.queue, id);
    }

    fn insert(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        let rest = self.capacity.checked_sub(u64::from(weight))?;
        self.evict_down_to(rest, evicted);
        Some(self.nodes.add(&mut self.queue, hash, weight, 0))
    }

    fn remove(&mut self, id: EntryId) {
        self.nodes.drop_from(&mut self.queue, id);
    }

    fn weight_of(&self, id: EntryId) -> u32 {
        self.nodes.get(id).weight
    }

    fn weight(&self) -> u64 {
        self.queue.weight
    }
}
