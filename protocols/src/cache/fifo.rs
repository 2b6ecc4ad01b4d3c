//! FIFO: evicts the entry that was inserted first, however often it was read (Belady, *A study of replacement algorithms for a
//! virtual-storage computer*, IBM Systems Journal 1966). A baseline for comparisons.

use super::nodes::{Chain, Nodes};
use super::{EntryId, Evicted, Policy};

/// First in, first out.
#[derive(Clone, Debug)]
pub(super) struct InsertionOrder {
    capacity: u64,
    nodes: Nodes,
    queue: Chain,
}

impl InsertionOrder {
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

impl Policy for InsertionOrder {
    fn hit(&mut self, _: EntryId) {}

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
