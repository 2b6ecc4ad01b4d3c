//! S3-FIFO: new entries pass a small queue; those read twice there, and those that return soon after eviction, go to the main queue
//! (Yang et al., *FIFO queues are all you need for cache eviction*, SOSP 2023, algorithm 1).

use super::ghosts::Ghosts;
use super::nodes::{Chain, Nodes};
use super::{EntryId, Evicted, Policy};

const SMALL: u8 = 0;
const MAIN: u8 = 1;
/// The highest count of reads.
const USES_MAX: u8 = 3;
/// An entry with so many reads moves from the small queue to the main one.
const USES_OF_MAIN: u8 = 2;

/// Two queues, and a ghost queue of keys.
#[derive(Clone, Debug)]
pub(super) struct S3Fifo {
    capacity: u64,
    /// The small queue's share: a tenth.
    small_max: u64,
    nodes: Nodes,
    small: Chain,
    main: Chain,
    ghosts: Ghosts,
}

impl S3Fifo {
    pub(super) fn new(capacity: u64) -> Self {
        let small_max = (capacity / 10).max(1);
        Self {
            capacity,
            small_max,
            nodes: Nodes::new(capacity),
            small: Chain::default(),
            main: Chain::default(),
            ghosts: Ghosts::new(capacity - small_max.min(capacity)),
        }
    }

    fn evict_down_to(&mut self, weight: u64, evicted: &mut Vec<Evicted>) {
        while self.weight() > weight {
            let victim = if self.small.weight >= self.small_max || self.main.len == 0 {
                self.evict_small()
            } else {
                self.evict_main()
            };
            evicted.extend(victim);
        }
    }

    /// Moves entries that were read to the main queue, until one was not.
    fn evict_small(&mut self) -> Option<Evicted> {
        while let Some(oldest) = self.small.oldest() {
            let node = self.nodes.get_mut(oldest);
            if node.uses < USES_OF_MAIN {
                let weight = node.weight;
                let victim = self.nodes.drop_from(&mut self.small, oldest);
                self.ghosts.insert(victim.hash, weight, self.small.len + self.main.len);
                return Some(victim);
            }
            (node.uses, node.place) = (0, MAIN);
            self.nodes.unlink(&mut self.small, oldest);
            self.nodes.append(&mut self.main, oldest);
        }
        None
    }

    /// Each read puts an entry back at most once, so this takes constant time on average.
    fn evict_main(&mut self) -> Option<Evicted> {
        while let Some(oldest) = self.main.oldest() {
            let node = self.nodes.get_mut(oldest);
            if node.uses == 0 {
                return Some(self.nodes.drop_from(&mut self.main, oldest));
            }
            node.uses -= 1;
            self.nodes.renew(&mut self.main, oldest);
        }
        None
    }

    fn chain(&mut self, id: EntryId) -> (&mut Nodes, &mut Chain) {
        let place = self.nodes.get(id).place;
        (&mut self.nodes, if place == SMALL { &mut self.small } else { &mut self.main })
    }
}

impl Policy for S3Fifo {
    fn hit(&mut self, id: EntryId) {
        let node = self.nodes.get_mut(id);
        node.uses = (node.uses + 1).min(USES_MAX);
    }

    fn insert(&mut self, hash: u64, weight: u32, evicted: &mut Vec<Evicted>) -> Option<EntryId> {
        let rest = self.capacity.checked_sub(u64::from(weight))?;
        let is_known = self.ghosts.take(hash);
        self.evict_down_to(rest, evicted);
        let (chain, place) = if is_known { (&mut self.main, MAIN) } else { (&mut self.small, SMALL) };
        Some(self.nodes.add(chain, hash, weight, place))
    }

    fn remove(&mut self, id: EntryId) {
        let (nodes, chain) = self.chain(id);
        nodes.drop_from(chain, id);
    }

    fn weight_of(&self, id: EntryId) -> u32 {
        self.nodes.get(id).weight
    }

    fn weight(&self) -> u64 {
        self.small.weight + self.main.weight
    }
}
