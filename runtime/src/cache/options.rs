//! The options of a cache, with the functions that the program gives.

use std::time::Duration;

use synod_protocols::cache::Eviction;

use super::RemovalCause;
use super::time::Time;

type Weigher<K, V> = Box<dyn Fn(&K, &V) -> u32 + Send + Sync>;
type Lifetime<K, V> = Box<dyn Fn(&K, &V) -> Option<Duration> + Send + Sync>;
type Tagger<K, V> = Box<dyn Fn(&K, &V) -> Vec<String> + Send + Sync>;
type Listener<K, V> = Box<dyn Fn(K, V, RemovalCause) + Send + Sync>;

/// What a cache is built with.
pub(super) struct Options<K, V> {
    pub(super) capacity: u64,
    pub(super) eviction: Eviction,
    pub(super) shadow: Option<Eviction>,
    pub(super) weigher: Option<Weigher<K, V>>,
    pub(super) time_to_live: Option<Duration>,
    pub(super) time_to_idle: Option<Duration>,
    pub(super) lifetime: Option<Lifetime<K, V>>,
    /// From 0 to 1.
    pub(super) jitter: f64,
    pub(super) error_time: Duration,
    pub(super) refresh_after: Option<Duration>,
    pub(super) refresh_timeout: Duration,
    pub(super) stale_while_revalidate: Duration,
    pub(super) stale_if_error: Duration,
    pub(super) tags: Option<Tagger<K, V>>,
    pub(super) listener: Option<Listener<K, V>>,
    pub(super) time: Time,
    pub(super) seed: u64,
}

impl<K, V> Options<K, V> {
    /// Whether anything in the cache can expire or become due for a refresh.
    pub(super) fn expires(&self) -> bool {
        self.time_to_live.is_some()
            || self.time_to_idle.is_some()
            || self.refresh_after.is_some()
            || self.lifetime.is_some()
            || self.error_time > Duration::ZERO
    }

    /// How long an entry is kept after its expiry.
    pub(super) fn grace(&self) -> Duration {
        self.stale_while_revalidate.max(self.stale_if_error)
    }
}
