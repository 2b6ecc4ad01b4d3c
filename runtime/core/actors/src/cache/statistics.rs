//! The counters of a cache. Threads count in different stripes, so that they do not share a cache line.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// What a cache has done since it was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CacheStatistics {
    /// Reads that found a value.
    pub hits: u64,
    /// Reads that found none.
    pub misses: u64,
    /// Loads that gave a value.
    pub loads: u64,
    /// Loads that failed. Cancelled ones are not counted.
    pub failed_loads: u64,
    /// Loads that were started in the background. They also count as loads or failed loads when they end.
    pub refreshes: u64,
    /// Reads that returned an expired value, during a refresh or in place of an error.
    pub stale_reads: u64,
    /// The sum of the times that loads took, failed ones included.
    pub load_time: Duration,
    /// Entries removed for want of room, and new ones that were not admitted.
    pub evictions: u64,
    /// Reads that the shadow policy would have answered; 0 without one.
    pub shadow_hits: u64,
}

impl CacheStatistics {
    /// The share of reads that found a value, from 0 to 1; 0 before the first read.
    #[must_use]
    pub fn hit_ratio(&self) -> f64 {
        self.share(self.hits)
    }

    /// The share of reads that the shadow policy would have answered.
    #[must_use]
    pub fn shadow_hit_ratio(&self) -> f64 {
        self.share(self.shadow_hits)
    }

    fn share(&self, hits: u64) -> f64 {
        hits as f64 / (self.hits + self.misses).max(1) as f64
    }
}

/// Stripes for each core: two running threads seldom use the same one.
const STRIPES_PER_CORE: usize = 16;
const STRIPES_MAX: usize = 256;

/// Several sets of counters, a power of two.
pub(crate) struct Stripes(Box<[StripeCounters]>);

impl Stripes {
    pub(crate) fn new(cores: usize) -> Self {
        let stripes = (cores * STRIPES_PER_CORE).next_power_of_two().min(STRIPES_MAX);
        Self((0..stripes).map(|_| StripeCounters::default()).collect())
    }

    /// The stripe for the calling thread. Any one is correct; the address of the stack tells threads apart without a thread-local.
    #[inline]
    pub(crate) fn local(&self) -> &StripeCounters {
        let marker = 0_u8;
        let mebibyte = (&raw const marker).addr() as u64 >> 20;
        let mixed = mebibyte.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56;
        &self.0[mixed as usize & (self.0.len() - 1)]
    }

    pub(crate) fn sum(&self) -> CacheStatistics {
        let mut sum = CacheStatistics::default();
        self.0.iter().for_each(|counters| counters.add_to(&mut sum));
        sum
    }
}

/// One stripe.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct StripeCounters {
    pub(crate) hits: AtomicU64,
    pub(crate) misses: AtomicU64,
    pub(crate) loads: AtomicU64,
    pub(crate) failed_loads: AtomicU64,
    pub(crate) refreshes: AtomicU64,
    pub(crate) stale_reads: AtomicU64,
    pub(crate) load_nanos: AtomicU64,
}

/// Counts one more.
#[inline]
pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

impl StripeCounters {
    /// Adds these counts to a sum.
    fn add_to(&self, sum: &mut CacheStatistics) {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        sum.hits += read(&self.hits);
        sum.misses += read(&self.misses);
        sum.loads += read(&self.loads);
        sum.failed_loads += read(&self.failed_loads);
        sum.refreshes += read(&self.refreshes);
        sum.stale_reads += read(&self.stale_reads);
        sum.load_time += Duration::from_nanos(read(&self.load_nanos));
    }
}
