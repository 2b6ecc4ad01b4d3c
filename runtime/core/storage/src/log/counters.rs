//! The metrics of the log.

use synod_telemetry::{Counter, Gauge, Histogram, Metrics};

/// The log's metrics.
#[derive(Clone)]
pub(crate) struct LogCounters {
    pub(crate) syncs: Counter,
    pub(crate) sync_seconds: Histogram,
    pub(crate) bytes: Counter,
    pub(crate) records: Counter,
    pub(crate) records_per_commit: Histogram,
    pub(crate) torn_bytes: Counter,
    pub(crate) corruptions: Counter,
    pub(crate) repairs: Counter,
    pub(crate) set_aside: Gauge,
    pub(crate) refusals: Counter,
    pub(crate) failures: Counter,
    pub(crate) segments: Gauge,
    pub(crate) reclaimed: Counter,
    pub(crate) copied_bytes: Counter,
}

impl LogCounters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        const BATCHES: [f64; 10] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 512.0, 2048.0];
        Self {
            syncs: metrics.counter("synod_log_syncs", "Syncs of log segments"),
            sync_seconds: metrics.histogram(
                "synod_disk_sync_seconds",
                "Time of a sync of the log, or of the probe of the disk",
                &[0.0005, 0.002, 0.008, 0.032, 0.125, 0.5, 2.0, 8.0],
            ),
            bytes: metrics.counter("synod_log_bytes", "Bytes appended to the log, headers included"),
            records: metrics.counter("synod_log_records", "Records appended to the log"),
            records_per_commit: metrics.histogram(
                "synod_log_records_per_commit",
                "Records made durable by one group commit",
                &BATCHES,
            ),
            torn_bytes: metrics
                .counter("synod_log_torn_bytes", "Bytes of torn tails cut when the log was opened"),
            corruptions: metrics.counter("synod_log_corruptions", "Durable records found damaged"),
            repairs: metrics.counter("synod_log_repairs", "Damaged logs that were set aside and replaced"),
            set_aside: metrics
                .gauge("synod_log_set_aside", "Damaged logs that are kept in the node's directory"),
            refusals: metrics.counter("synod_log_space_refusals", "Refusals for want of space: of the next segment's room, which ends the taking of entries, and of batches"),
            failures: metrics.counter("synod_log_failures", "Writes or syncs that failed, which is final"),
            segments: metrics.gauge("synod_log_segments", "Segments of the log"),
            reclaimed: metrics.counter(
                "synod_log_segments_reclaimed",
                "Segments removed because nothing in them was of use",
            ),
            copied_bytes: metrics
                .counter("synod_log_copied_bytes", "Bytes appended again so that a segment could be removed"),
        }
    }
}
