//! Tries settings of W-TinyLFU on a sample of the keys, in caches as much smaller as the sample (Waldspurger et al., *Cache modeling and
//! optimization using miniature simulations*, USENIX ATC 2017, §3). Only proposes; the cache itself does not take part.

use super::tiny_lfu::{InsertCause, TinyLfu};
use super::{EntryId, Evicted, Policy, Setting};

/// The settings that compete, the first one in force at the start.
const SETTINGS: [Setting; 5] = [
    Setting::FIRST,
    Setting { window: 1, renews: true },
    Setting { window: 20, renews: true },
    Setting { window: 50, renews: true },
    Setting { window: 99, renews: true },
];
/// The setting that is nearly LRU.
const RECENCY: usize = SETTINGS.len() - 1;
/// About so many entries are in each small cache.
const ENTRIES: u64 = 128;
/// Buckets in the table of a small cache.
const BUCKETS: usize = 2 * ENTRIES as usize;
/// Settings are compared after so many sampled accesses.
const ROUND: u64 = ENTRIES / 2;
/// The sampled accesses until the small caches have settled. In the first passes of a loop, chance decides which small window leads.
const WARM_UP: u64 = 12 * ENTRIES;
/// How much the hits of earlier rounds count in the next one.
const MEMORY: f64 = 0.974;

/// Small caches, one for each setting.
#[derive(Clone, Debug)]
pub(super) struct MiniSimulations {
    trials: [MiniCache; SETTINGS.len()],
    /// A key is in the sample if its mixed hash is not above this.
    sampled_max: u32,
    accesses: u64,
    /// The accesses of all rounds, the later ones worth more, as the hits of each trial are.
    counted: f64,
    chosen: usize,
    evicted: Vec<Evicted>,
}

#[derive(Clone, Debug)]
struct MiniCache {
    policy: TinyLfu,
    /// The first entry of each bucket of a chained hash table.
    buckets: Vec<Option<EntryId>>,
    /// The next entry in the same bucket, by the number of an entry.
    next: Vec<Option<EntryId>>,
    /// Hits of all rounds, the later ones worth more.
    hits: f64,
}

impl MiniSimulations {
    /// For a cache with a capacity, which so many entries fill.
    pub(super) fn new(capacity: u64, entries: u64) -> Self {
        let rate = (entries / ENTRIES).max(1);
        let trial = |setting| MiniCache {
            policy: TinyLfu::new((capacity / rate).max(1), setting),
            buckets: vec![None; BUCKETS],
            next: Vec::new(),
            hits: 0.0,
        };
        Self {
            trials: SETTINGS.map(trial),
            sampled_max: u32::try_from(u64::from(u32::MAX) / rate).unwrap_or(u32::MAX),
            accesses: 0,
            counted: 0.0,
            chosen: 0,
            evicted: Vec::new(),
        }
    }

    /// Whether a key is in the sample.
    pub(super) fn samples(&self, hash: u64) -> bool {
        // The high bits of the hash itself may already have chosen the part of a cache that this is for.
        (hash.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as u32 <= self.sampled_max
    }

    /// Counts an access. Gives a setting when another one than before has proved better.
    pub(super) fn access(&mut self, hash: u64, weight: u32, arrival: InsertCause) -> Option<Setting> {
        if !self.samples(hash) {
            return None;
        }
        for trial in &mut self.trials {
            trial.access(hash, weight, arrival, &mut self.evicted);
        }
        self.accesses += 1;
        self.accesses.is_multiple_of(ROUND).then(|| self.compare()).flatten()
    }

    fn compare(&mut self) -> Option<Setting> {
        let hits = |index: &usize| self.trials[*index].hits;
        let best = (0..self.trials.len()).max_by(|one, other| hits(one).total_cmp(&hits(other)))?;
        self.counted += ROUND as f64;
        // A difference within the standard deviation of that of two counts says nothing.
        let misses = self.counted - hits(&best);
        let deviation = (2.0 * hits(&best) * misses / self.counted).sqrt();
        let is_better = hits(&best) > hits(&self.chosen) + deviation;
        // A larger window evicts what a loop needs. So the first change waits for the warm-up, unless recency itself pays.
        let is_early = self.accesses <= WARM_UP && self.chosen == 0;
        let is_premature = is_early && hits(&RECENCY) <= hits(&0) + deviation / 2.0;
        self.counted *= MEMORY;
        for trial in &mut self.trials {
            trial.hits *= MEMORY;
        }
        if !is_better || is_premature {
            return None;
        }
        self.chosen = best;
        Some(SETTINGS[best])
    }
}

impl MiniCache {
    fn access(&mut self, hash: u64, weight: u32, arrival: InsertCause, evicted: &mut Vec<Evicted>) {
        let found = self.bucket(hash).find(|id| self.policy.hash(*id) == hash);
        if let Some(id) = found {
            self.hits += 1.0;
            return self.policy.hit(id);
        }
        let id = self.policy.add(hash, weight, arrival, evicted);
        for victim in evicted.drain(..) {
            self.unlink(victim);
        }
        if let Some(id) = id {
            let place = id.0 as usize;
            self.next.resize(self.next.len().max(place + 1), None);
            self.next[place] = self.buckets[bucket_of(hash)].replace(id);
        }
    }

    /// The entries that may have this hash.
    fn bucket(&self, hash: u64) -> impl Iterator<Item = EntryId> {
        std::iter::successors(self.buckets[bucket_of(hash)], |id| self.next[id.0 as usize])
    }

    fn unlink(&mut self, Evicted { id, hash }: Evicted) {
        let after = self.next[id.0 as usize];
        let mut link = &mut self.buckets[bucket_of(hash)];
        while let Some(other) = link.filter(|other| *other != id) {
            link = &mut self.next[other.0 as usize];
        }
        *link = after;
    }
}

/// Mixes with another factor than the sample does, whose keys have similar products.
fn bucket_of(hash: u64) -> usize {
    (hash.wrapping_mul(0xD6E8_FEB8_6659_FD93) >> 48) as usize % BUCKETS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prng::Prng;

    #[test]
    fn a_lookup_compares_less_than_one_hash_on_average() {
        let (mut simulations, mut rng) = (MiniSimulations::new(1280, 1280), Prng::new(1));
        let (mut lookups, mut compared) = (0, 0);
        for _ in 0..50_000 {
            let hash = rng.next_u64();
            if simulations.samples(hash) {
                lookups += SETTINGS.len();
                compared += simulations.trials.iter().flat_map(|trial| trial.bucket(hash)).count();
            }
            simulations.access(hash, 1, InsertCause::Loaded);
        }
        assert!(compared < lookups, "{compared} in {lookups} lookups");
    }
}
