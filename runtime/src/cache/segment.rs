//! What a part of the cache knows of its entries beside keys and values. Its lock is taken after that of the part's rows, never before.

use synod_protocols::cache::{DeferredHits, EntryId, Evicted, Policy, Reporting};
use synod_protocols::prng::Prng;

use super::expiry::Expiry;
use super::lifespan::Lifespan;
use super::loading::Loads;
use super::options::Options;
use super::row::Held;
use super::shadow::Shadow;
use super::tags::Tags;

/// Policy, deadlines, tags and loads of a part of the keys.
// In this order, the fields that every insert writes share a cache line with the lock.
#[repr(C)]
pub(super) struct Segment<K, V> {
    pub(super) policy: Box<dyn Policy>,
    /// Empty between calls; kept for its memory.
    pub(super) evicted: Vec<Evicted>,
    pub(super) evictions: u64,
    pub(super) expiry: Expiry,
    pub(super) tags: Tags,
    pub(super) loads: Loads<K, V>,
    pub(super) shadow: Option<Shadow>,
    /// For jitter.
    pub(super) chance: Prng,
}

impl<K, V> Segment<K, V> {
    /// The segment of one of so many parts.
    pub(super) fn new(options: &Options<K, V>, part: usize, parts: usize, seed: u64) -> Self {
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
            chance: Prng::new(seed),
        }
    }

    /// Reports a read to the policy.
    pub(super) fn hit(&mut self, held: &Held<V>, rows: &dyn DeferredHits) {
        if self.policy.hit_or_defer(held.id, rows) == Reporting::Deferred {
            held.defer_hits();
        }
    }

    /// Reports a read that found an entry to the shadow.
    pub(super) fn hit_shadow(&mut self, id: EntryId, hash: u64) {
        if let Some(shadow) = &mut self.shadow {
            shadow.read(hash);
            shadow.offer(hash, self.policy.weight_of(id));
        }
    }

    /// Takes a new entry if the policy admits it, and leaves what it evicts for that in `evicted`.
    #[inline]
    pub(super) fn admit(&mut self, hash: u64, weight: u32) -> Option<EntryId> {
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
    pub(super) fn note(&mut self, id: EntryId, hash: u64, lifespan: Lifespan, tags: Vec<String>) {
        self.expiry.insert(id, hash, lifespan);
        self.tags.insert(id, hash, tags);
    }

    /// The value of an entry is replaced by one of the same weight.
    pub(super) fn renew(&mut self, id: EntryId, hash: u64, lifespan: Lifespan, tags: Vec<String>) {
        self.expiry.remove(id);
        self.tags.remove(id);
        self.note(id, hash, lifespan, tags);
    }

    /// Forgets an entry that was removed for another reason than its policy.
    pub(super) fn forget(&mut self, id: EntryId, hash: u64) {
        self.policy.remove(id);
        self.expiry.remove(id);
        self.tags.remove(id);
        if let Some(shadow) = &mut self.shadow {
            shadow.remove(hash);
        }
    }
}
