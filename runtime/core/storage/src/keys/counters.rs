//! The metrics of the keyed store.

use synod_telemetry::{Counter, Gauge, Metrics};

/// The store's metrics.
#[derive(Clone)]
pub(crate) struct KeysCounters {
    pub(crate) syncs: Counter,
    pub(crate) bytes: Counter,
    pub(crate) segments: Gauge,
    pub(crate) reclaimed: Counter,
    pub(crate) torn_bytes: Counter,
    pub(crate) corruptions: Counter,
    pub(crate) refusals: Counter,
    pub(crate) failures: Counter,
}

impl KeysCounters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self {
            syncs: metrics.counter("synod_keys_syncs", "Syncs of segments of the keyed store"),
            bytes: metrics.counter(
                "synod_keys_bytes",
                "Bytes appended to the keyed store, copies and headers included",
            ),
            segments: metrics.gauge("synod_keys_segments", "Segments of the keyed store"),
            reclaimed: metrics.counter(
                "synod_keys_segments_reclaimed",
                "Segments of the keyed store removed after what was of use had been copied",
            ),
            torn_bytes: metrics
                .counter("synod_keys_torn_bytes", "Bytes of torn tails cut when the keyed store was opened"),
            corruptions: metrics.counter("synod_keys_corruptions", "Durable records found damaged"),
            refusals: metrics
                .counter("synod_keys_space_refusals", "Writes to the keyed store refused for want of space"),
            failures: metrics.counter(
                "synod_keys_failures",
                "Writes or syncs of the keyed store that failed, which is final",
            ),
        }
    }
}
