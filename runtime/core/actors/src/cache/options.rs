//! The options of a cache, with the functions that the program gives.

use std::time::Duration;

use synod_protocols::cache::Eviction;

use super::RemovalCause;
use super::time::Time;

type Weigher<K, V> = Box<dyn Fn(&K, &V) -> u32 + Send + Sync>;
type Lifetime<K, V> = Box<dyn Fn(&K, &V) -> Option<Duration> + Send + Sync>;
type Tagger<K, V> = Box<dyn Fn(&K, &V) -> Vec<String> + Send + Sync>;
type RemovalListener<K, V> = Box<dyn Fn(K, V, RemovalCause) + Send + Sync>;

/// What a cache is built with.
pub(crate) struct LocalCacheOptions<K, V> {
    pub(crate) capacity: u64,
    pub(crate) eviction: Eviction,
    pub(crate) shadow: Option<Eviction>,
    pub(crate) weigher: Option<Weigher<K, V>>,
    pub(crate) time_to_live: Option<Duration>,
    pub(crate) time_to_idle: Option<Duration>,
    pub(crate) lifetime: Option<Lifetime<K, V>>,
    /// From 0 to 1.
    pub(crate) jitter: f64,
    pub(crate) error_time: Duration,
    pub(crate) refresh_after: Option<Duration>,
    pub(crate) refresh_timeout: Duration,
    pub(crate) stale_while_revalidate: Duration,
    pub(crate) stale_if_error: Duration,
    pub(crate) tags: Option<Tagger<K, V>>,
    pub(crate) listener: Option<RemovalListener<K, V>>,
    pub(crate) time: Time,
    pub(crate) seed: u64,
}

impl<K, V> LocalCacheOptions<K, V> {
    /// Whether anything in the cache can expire or become due for a refresh.
    pub(crate) fn expires(&self) -> bool {
        self.time_to_live.is_some()
            || self.time_to_idle.is_some()
            || self.refresh_after.is_some()
            || self.lifetime.is_some()
            || self.error_time > Duration::ZERO
    }

    /// How long an entry is kept after its expiry.
    pub(crate) fn grace(&self) -> Duration {
        self.stale_while_revalidate.max(self.stale_if_error)
    }
}
