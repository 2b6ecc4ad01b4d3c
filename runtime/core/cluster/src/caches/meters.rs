//! The metrics of a node's caches.

use synod_telemetry::{Counter, CounterFamily, Gauge, GaugeFamily, Metrics};

/// The metrics of all caches of a node.
pub(super) struct CacheFamilies {
    reads: CounterFamily,
    loads: CounterFamily,
    failures: CounterFamily,
    evictions: CounterFamily,
    gaps: CounterFamily,
    unreadable: CounterFamily,
    entries: GaugeFamily,
    bytes: GaugeFamily,
    hosts: GaugeFamily,
}

/// The metrics of one cache.
pub(super) struct CacheMeters {
    pub(super) owned_hits: Counter,
    pub(super) near_hits: Counter,
    pub(super) remote_hits: Counter,
    pub(super) misses: Counter,
    pub(super) loads_stored: Counter,
    pub(super) loads_discarded: Counter,
    pub(super) loads_failed: Counter,
    pub(super) failures: Counter,
    pub(super) evictions: Counter,
    pub(super) gaps: Counter,
    pub(super) unreadable: Counter,
    /// Entries and bytes, first of what the node owns and then of its copies.
    pub(super) sizes: [(Gauge, Gauge); 2],
    pub(super) hosts: Gauge,
}

impl CacheFamilies {
    pub(super) fn new(metrics: &Metrics) -> Self {
        Self {
            reads: metrics.counters("synod_cache_reads", "Reads on this node, by where the value was"),
            loads: metrics.counters("synod_cache_loads", "Loads on this node, by what became of the value"),
            failures: metrics.counters("synod_cache_failures", "Requests to owners that failed"),
            evictions: metrics.counters("synod_cache_evictions", "Owned entries that left for lack of room"),
            gaps: metrics.counters("synod_cache_gaps", "Missed invalidations that dropped an owner's copies"),
            unreadable: metrics.counters(
                "synod_cache_unreadable",
                "Misses because a value had another type, which may also count as hits",
            ),
            entries: metrics.gauges("synod_cache_entries", "Entries on this node, owned or near"),
            bytes: metrics.gauges("synod_cache_bytes", "Memory charged for the entries on this node"),
            hosts: metrics.gauges("synod_cache_hosts", "Nodes that share the cache"),
        }
    }

    pub(super) fn of(&self, name: &str) -> CacheMeters {
        let cache = vec![("cache", name.to_owned())];
        let with = |label, value: &str| vec![cache[0].clone(), (label, value.to_owned())];
        let reads = |result| self.reads.get_or_create_owned(&with("result", result));
        let loads = |result| self.loads.get_or_create_owned(&with("result", result));
        let size = |kind| {
            let labels = with("kind", kind);
            (self.entries.get_or_create_owned(&labels), self.bytes.get_or_create_owned(&labels))
        };
        CacheMeters {
            owned_hits: reads("owned"),
            near_hits: reads("near"),
            remote_hits: reads("remote"),
            misses: reads("miss"),
            loads_stored: loads("stored"),
            loads_discarded: loads("discarded"),
            loads_failed: loads("failed"),
            failures: self.failures.get_or_create_owned(&cache),
            evictions: self.evictions.get_or_create_owned(&cache),
            gaps: self.gaps.get_or_create_owned(&cache),
            unreadable: self.unreadable.get_or_create_owned(&cache),
            sizes: ["owned", "near"].map(size),
            hosts: self.hosts.get_or_create_owned(&cache),
        }
    }
}
