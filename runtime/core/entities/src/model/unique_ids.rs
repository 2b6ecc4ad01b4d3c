//! The source of `Live::new_unique_id`. Nothing is stored, because a restore would take a stored counter back.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_protocols::prng::Prng;
use synod_wire::address::stable_hash;

/// Counts from a random start for each process and fencing token. Two ids are equal only if two such ranges overlap.
pub(crate) struct UniqueIds {
    seed: u64,
    count: AtomicU64,
}

/// The ids of one turn.
#[derive(Default)]
pub(crate) struct TurnIds {
    ids: Vec<u64>,
    used: usize,
}

impl UniqueIds {
    /// `owner` tells the sources of one process apart.
    pub(crate) fn new(seed: u64, owner: &str) -> Arc<Self> {
        Arc::new(Self { seed: seed ^ stable_hash(owner.as_bytes()), count: AtomicU64::new(0) })
    }

    pub(crate) fn next(&self, token: u64) -> u64 {
        let start = Prng::fork(self.seed, token).next_u64();
        // The first output is a bijection of the seed.
        Prng::new(start.wrapping_add(self.count.fetch_add(1, Ordering::Relaxed))).next_u64()
    }
}

impl TurnIds {
    /// Begins with the ids of a run of the same turn that was undone.
    pub(crate) fn repeating(ids: &[u64]) -> Self {
        Self { ids: ids.to_vec(), used: 0 }
    }

    pub(crate) fn next(&mut self, draw: impl FnOnce() -> u64) -> u64 {
        if self.used == self.ids.len() {
            self.ids.push(draw());
        }
        self.used += 1;
        self.ids[self.used - 1]
    }

    pub(crate) fn used(&self) -> &[u64] {
        &self.ids[..self.used]
    }
}
