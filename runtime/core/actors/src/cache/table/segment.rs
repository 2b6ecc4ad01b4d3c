//! The policy, expiry, tags and loads of one part of a cache. Its lock is taken after that of the part's rows, never before.

use synod_protocols::cache::{DeferredHits, EntryId, Evicted, Policy, Reporting};
use synod_protocols::prng::Prng;

use super::expiry::Expiry;
use super::lifespan::Lifespan;
use super::row::StoredValue;
use super::shadow::Shadow;
use super::tags::Tags;
use crate::cache::loading::Loads;
use crate::cache::options::LocalCacheOptions;

/// Policy, deadlines, tags and loads of a part of the keys.
// In this order, the fields that every insert writes share a cache line with the lock.
#[repr(C)]
pub(crate) struct Segment<K, V> {
    pub(crate) policy: Box<dyn Policy>,
    /// Empty between calls; kept for its memory.
    pub(crate) evicted: Vec<Evicted>,
    pub(crate) evictions: u64,
    pub(crate) expiry: Expiry,
    pub(crate) tags: Tags,
    pub(crate) loads: Loads<K, V>,
    pub(crate) shadow: Option<Shadow>,
    /// For jitter.
    pub(crate) rng: Prng,
}

impl<K, V> Segment<K, V> {
    /// The segment of one of so many parts.
    pub(crate) fn new(options: &LocalCacheOptions<K, V>, part: usize, parts: usize, seed: u64) -> Self {
        let capacity = options.capacity / parts as u64;
        let eviction = if part == 0 { options.eviction } else { options.eviction.follower() };
        Self {
            policy: eviction.policy(capacity),
            evicted: Vec::new(),
            evictions: 0,
            expiry: Expiry::new(options.grace()),
            tags: Tags::default(),
            loads: Loads::default(),
            shadow: options.shadow.map(|eviction| Shadow::new(eviction, capacity)),
            rng: Prng::new(seed),
        }
    }

    /// Reports a read to the policy.
    pub(crate) fn hit(&mut self, held: &StoredValue<V>, rows: &dyn DeferredHits) {
        if self.policy.hit_or_defer(held.id, rows) == Reporting::Deferred {
            held.defer_hits();
        }
    }

    /// Reports a read that found an entry to the shadow.
    pub(crate) fn hit_shadow(&mut self, id: EntryId, hash: u64) {
        if let Some(shadow) = &mut self.shadow {
            shadow.read(hash);
            shadow.offer(hash, self.policy.weight_of(id));
        }
    }

    /// Takes a new entry if the policy admits it, and leaves what it evicts for that in `evicted`.
    #[inline]
    pub(crate) fn admit(&mut self, hash: u64, weight: u32) -> Option<EntryId> {
        if let Some(shadow) = &mut self.shadow {
            shadow.offer(hash, weight);
        }
        let id = self.policy.insert(hash, weight, &mut self.evicted);
        self.evictions += self.evicted.len() as u64 + u64::from(id.is_none());
        for victim in &self.evicted {
            self.expiry.remove(victim.id);
            self.tags.remove(victim.id);
        }
        id
    }

    /// Notes what is known of an entry beside its value.
    #[inline]
    pub(crate) fn note(&mut self, id: EntryId, hash: u64, lifespan: Lifespan, tags: Vec<String>) {
        self.expiry.insert(id, hash, lifespan);
        self.tags.insert(id, hash, tags);
    }

    /// The value of an entry is replaced by one of the same weight.
    pub(crate) fn renew(&mut self, id: EntryId, hash: u64, lifespan: Lifespan, tags: Vec<String>) {
        self.expiry.remove(id);
        self.tags.remove(id);
        self.note(id, hash, lifespan, tags);
    }

    /// Forgets an entry that was removed for another reason than its policy.
    pub(crate) fn forget(&mut self, id: EntryId, hash: u64) {
        self.policy.remove(id);
        self.expiry.remove(id);
        self.tags.remove(id);
        if let Some(shadow) = &mut self.shadow {
            shadow.remove(hash);
        }
    }
}
