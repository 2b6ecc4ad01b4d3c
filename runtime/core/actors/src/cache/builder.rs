//! The builder of a cache.

use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use synod_protocols::cache::Eviction;
use tokio::time::Instant;

use super::options::LocalCacheOptions;
use super::table::store::CacheStore;
use super::time::Time;
use super::{Cache, RemovalCause};
use crate::env::Clock;

/// A part of the cache has at least this share of the capacity, so that a small cache is not cut into pieces.
const PART_MIN: u64 = 1024;
/// Parts for each core. An insert blocks the reads of its part, so two threads should seldom want the same one.
const PARTS_PER_CORE: usize = 32;
/// Parts for each core if entries have weights. There are fewer, because an entry has to fit into one.
const WEIGHTED_PARTS_PER_CORE: usize = 4;

/// Builds a [`Cache`].
#[must_use]
pub struct CacheBuilder<K, V> {
    options: LocalCacheOptions<K, V>,
}

impl<K, V> Cache<K, V> {
    /// Options for a new cache.
    pub fn builder() -> CacheBuilder<K, V> {
        CacheBuilder::new()
    }
}

impl<K, V> CacheBuilder<K, V> {
    fn new() -> Self {
        let options = LocalCacheOptions {
            capacity: 10_000,
            eviction: Eviction::default(),
            shadow: None,
            weigher: None,
            time_to_live: None,
            time_to_idle: None,
            lifetime: None,
            jitter: 0.0,
            error_time: Duration::ZERO,
            refresh_after: None,
            refresh_timeout: Duration::from_secs(30),
            stale_while_revalidate: Duration::ZERO,
            stale_if_error: Duration::ZERO,
            tags: None,
            listener: None,
            time: Time::Tokio(Instant::now()),
            // Keys that collide on purpose would have to be found again for every cache.
            seed: RandomState::new().hash_one(0),
        };
        Self { options }
    }

    /// Maximum number of entries, or of their weights if there is a [weigher](Self::weigher). Default 10,000.
    pub fn capacity(mut self, capacity: u64) -> Self {
        self.options.capacity = capacity;
        self
    }

    /// How much of the capacity an entry takes, for example its size in bytes. Minimum 1. Default 1 for each entry.
    pub fn weigher(mut self, weigher: impl Fn(&K, &V) -> u32 + Send + Sync + 'static) -> Self {
        self.options.weigher = Some(Box::new(weigher));
        self
    }

    /// Entries expire so long after they were stored. Default never.
    pub fn time_to_live(mut self, time: Duration) -> Self {
        self.options.time_to_live = Some(time);
        self
    }

    /// Entries expire when they were not read for so long. Default never.
    pub fn time_to_idle(mut self, time: Duration) -> Self {
        self.options.time_to_idle = Some(time);
        self
    }

    /// The time to live of an entry of its own. `None` leaves it at [`time_to_live`](Self::time_to_live).
    pub fn lifetime(mut self, lifetime: impl Fn(&K, &V) -> Option<Duration> + Send + Sync + 'static) -> Self {
        self.options.lifetime = Some(Box::new(lifetime));
        self
    }

    /// Shortens each time to live and to refresh by a random share of up to `share`, so that entries stored together do not expire together. From 0 to 1.
    /// Default 0.
    pub fn jitter(mut self, share: f64) -> Self {
        self.options.jitter = if share.is_nan() { 0.0 } else { share.clamp(0.0, 1.0) };
        self
    }

    /// How long the error of a load is the answer for its key. Default zero: the next caller loads again.
    pub fn remember_errors(mut self, time: Duration) -> Self {
        self.options.error_time = time;
        self
    }

    /// [`Cache::get_or_refresh`] loads an entry again in the background when it reads one of this age. Default never.
    pub fn refresh_after(mut self, age: Duration) -> Self {
        self.options.refresh_after = Some(age);
        self
    }

    /// Maximum time of a load in the background. A longer one is cancelled and counts as failed. Default 30 s.
    pub fn refresh_timeout(mut self, time: Duration) -> Self {
        self.options.refresh_timeout = time;
        self
    }

    /// For so long after its time to live, [`Cache::get_or_refresh`] returns an entry and loads it again in the background. Default zero.
    pub fn stale_while_revalidate(mut self, time: Duration) -> Self {
        self.options.stale_while_revalidate = time;
        self
    }

    /// For so long after its time to live, an entry is returned in place of the error of a load. Default zero.
    pub fn stale_if_error(mut self, time: Duration) -> Self {
        self.options.stale_if_error = time;
        self
    }

    /// Tags of an entry, by which [`Cache::invalidate_tag`] finds it. Default none.
    pub fn tags(mut self, tags: impl Fn(&K, &V) -> Vec<String> + Send + Sync + 'static) -> Self {
        self.options.tags = Some(Box::new(tags));
        self
    }

    /// Called with each entry that has left the cache. It runs in the call that removed the entry, without a lock, so it may use the cache.
    pub fn on_removal(mut self, listener: impl Fn(K, V, RemovalCause) + Send + Sync + 'static) -> Self {
        self.options.listener = Some(Box::new(listener));
        self
    }

    /// Which entries leave a full cache. Default [`Eviction::Adaptive`].
    pub fn eviction(mut self, eviction: Eviction) -> Self {
        self.options.eviction = eviction;
        self
    }

    /// Counts what another policy would have hit on the same reads. Takes time and memory for its keys. Default none.
    pub fn shadow(mut self, eviction: Eviction) -> Self {
        self.options.shadow = Some(eviction);
        self
    }

    /// The clock by which entries expire. Default tokio's, which stands still in tests that pause it.
    pub fn clock(mut self, clock: Arc<dyn Clock>) -> Self {
        self.options.time = Time::Given(clock);
        self
    }

    /// Caches with the same seed and the same calls keep the same entries. Default random.
    pub fn seed(mut self, seed: u64) -> Self {
        self.options.seed = seed;
        self
    }
}

impl<K, V> CacheBuilder<K, V>
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    /// The cache.
    #[must_use]
    pub fn build(self) -> Cache<K, V> {
        let cores = available_parallelism().map_or(1, usize::from);
        let parts = self.parts(cores);
        Cache::of(CacheStore::new(self.options, parts, cores))
    }

    /// The number of parts, a power of two.
    fn parts(&self, cores: usize) -> usize {
        let per_core = if self.options.weigher.is_some() { WEIGHTED_PARTS_PER_CORE } else { PARTS_PER_CORE };
        let most = (cores * per_core).next_power_of_two();
        let whole = usize::try_from(self.options.capacity / PART_MIN).unwrap_or(usize::MAX).clamp(1, most);
        // The power of two below, or the number itself.
        1 << whole.ilog2()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_cache_without_weights_has_many_parts() {
        for (capacity, cores, plain, weighted) in
            [(0, 2, 1, 1), (10_000, 2, 8, 8), (100_000, 2, 64, 8), (u64::MAX, 3, 128, 16)]
        {
            let builder = Cache::<u32, u32>::builder().capacity(capacity);
            assert_eq!(builder.parts(cores), plain, "{capacity}");
            assert_eq!(builder.weigher(|_, weight| *weight).parts(cores), weighted, "{capacity}");
        }
    }
}
