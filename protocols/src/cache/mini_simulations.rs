//! Tries settings of W-TinyLFU on a sample of the keys, in caches as much smaller as the sample (Waldspurger et al., *Cache modeling and
//! optimization using miniature simulations*, USENIX ATC 2017, §3). Only proposes; the cache itself does not take part.

use std::collections::BTreeMap;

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
    entries: BTreeMap<u64, EntryId>,
    /// Hits of all rounds, the later ones worth more.
    hits: f64,
}

impl MiniSimulations {
    /// For a cache with a capacity, which so many entries fill.
    pub(super) fn new(capacity: u64, entries: u64) -> Self {
        let rate = (entries / ENTRIES).max(1);
        let trial = |setting| MiniCache {
            policy: TinyLfu::new((capacity / rate).max(1), setting),
            entries: BTreeMap::new(),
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
        if let Some(&id) = self.entries.get(&hash) {
            self.hits += 1.0;
            return self.policy.hit(id);
        }
        let id = self.policy.add(hash, weight, arrival, evicted);
        for victim in evicted.drain(..) {
            self.entries.remove(&victim.hash);
        }
        self.entries.extend(id.map(|id| (hash, id)));
    }
}
