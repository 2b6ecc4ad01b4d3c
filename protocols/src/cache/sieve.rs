//! SIEVE: a hand walks from the oldest entry to the newest, clears the marks of entries that were read, and evicts the first without
//! one (Zhang et al., *SIEVE is simpler than LRU*, NSDI 2024, algorithm 1).

use super::nodes::{Chain, Nodes};
use super::{EntryId, Evicted, Policy};

/// One queue, one mark and one hand.
#[derive(Clone, Debug)]
pub(super) struct Sieve {
    capacity: u64,
    nodes: Nodes,
    queue: Chain,
    /// Where the search for a victim goes on; the oldest entry when `None`.
    hand: Option<EntryId>,
}

impl Sieve {
    pub(super) fn new(capacity: u64) -> Self {
        Self { capacity, nodes: Nodes::new(capacity), queue: Chain::default(), hand: None }
    }

    fn evict_down_to(&mut self, weight: u64, evicted: &mut Vec<Evicted>) {
        while self.queue.weight > weight {
            let Some(victim) = self.victim() else { return };
            self.hand = self.nodes.newer(&self.queue, victim);
            evicted.push(self.nodes.drop_from(&mut self.queue, victim));
        }
    }

    /// Each step clears a mark that a read has set, so the walk is constant on average.
    fn victim(&mut self) -> Option<EntryId> {
        let mut hand = self.hand.or_else(|| self.queue.oldest())?;
        while self.nodes.get(hand).uses > 0 {
            self.nodes.get_mut(hand).uses = 0;
            hand = self.nodes.newer(&self.queue, hand).or_else(|| self.queue.oldest())?;
        }
        Some(hand)
    }
}

impl Policy for Sieve {
    fn hit(&mut self, id: EntryId) {
        self.nodes.get_mut(id).uses = 1;
    }

    fn insert(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        let rest = self.capacity.checked_sub(u64::from(weight))?;
        self.evict_down_to(rest, evicted);
        Some(self.nodes.add(&mut self.queue, hash, weight, 0))
    }

    fn remove(&mut self, id: EntryId) {
        if self.hand == Some(id) {
            self.hand = self.nodes.newer(&self.queue, id);
        }
        self.nodes.drop_from(&mut self.queue, id);
    }

    fn weight_of(&self, id: EntryId) -> u32 {
        self.nodes.get(id).weight
    }

    fn weight(&self) -> u64 {
        self.queue.weight
    }
}
