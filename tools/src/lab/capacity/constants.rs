//! The measured constants of the model, and the inputs for which it is checked.
//!
//! The constants are provisional: they follow `docs/reference/performance.md`, and no check covers the ranges yet.

use std::ops::RangeInclusive;

use super::inputs::WriteKind;

/// The costs of one workload. Processor times are sums over three nodes and the client.
pub(super) struct WorkloadCosts {
    /// Processor time for each write.
    pub(super) write_us: f64,
    /// Processor time for each byte of a write.
    pub(super) byte_ns: f64,
    /// Processor time for each shard that has writes under way: its bundle, its entry and its appends.
    pub(super) shard_us: f64,
    /// Processor time for each batch: system calls and wake-ups of threads.
    pub(super) batch_us: f64,
    /// Number of batches that many clients keep under way.
    pub(super) batches: f64,
    /// The work that each core after the first adds, as a share of the first one's.
    pub(super) core_gain: f64,
    /// The busiest node's share of all processor time.
    pub(super) node_share: f64,
    /// The busiest thread's share of that node's processor time. More cores do not shorten it.
    pub(super) thread_share: f64,
    /// Memory of a node without data.
    pub(super) base_mib: f64,
    /// Memory for each replica of a key or an entity.
    pub(super) replica_bytes: f64,
    /// Memory for each stored byte that is in memory.
    pub(super) copies: f64,
    pub(super) checked: CheckedRanges,
}

/// The span of each input in the check.
pub(super) struct CheckedRanges {
    pub(super) cores: RangeInclusive<f64>,
    pub(super) sync_ms: RangeInclusive<f64>,
    pub(super) rtt_ms: RangeInclusive<f64>,
    pub(super) clients: RangeInclusive<f64>,
    pub(super) value_bytes: RangeInclusive<f64>,
    pub(super) count: RangeInclusive<f64>,
    pub(super) stored_bytes: RangeInclusive<f64>,
}

/// Memory of an awake entity beside its state: `entity_memory` of `synod bench entities`.
pub(super) const AWAKE_BYTES: f64 = 308.0;

pub(super) const fn costs_of(workload: WriteKind) -> &'static WorkloadCosts {
    match workload {
        WriteKind::Map => &MAP,
        WriteKind::Entities => &ENTITIES,
    }
}

const MAP: WorkloadCosts = WorkloadCosts {
    write_us: 40.0,
    byte_ns: 30.0,
    shard_us: 0.0,
    batch_us: 500.0,
    batches: 4.0,
    core_gain: 0.8,
    node_share: 0.4,
    thread_share: 0.8,
    base_mib: 36.0,
    replica_bytes: 150.0,
    copies: 1.0,
    checked: CheckedRanges {
        cores: 1.0..=2.0,
        sync_ms: 0.01..=8.0,
        rtt_ms: 0.02..=16.0,
        clients: 1.0..=1024.0,
        value_bytes: 16.0..=4096.0,
        count: 20000.0..=400000.0,
        stored_bytes: 32.0..=2048.0,
    },
};

const ENTITIES: WorkloadCosts = WorkloadCosts {
    write_us: 32.0,
    byte_ns: 30.0,
    shard_us: 170.0,
    batch_us: 1200.0,
    batches: 6.0,
    core_gain: 0.8,
    node_share: 0.3,
    thread_share: 0.5,
    base_mib: 36.0,
    replica_bytes: 105.0,
    copies: 1.0,
    checked: CheckedRanges {
        cores: 1.0..=2.0,
        sync_ms: 0.01..=8.0,
        rtt_ms: 0.02..=16.0,
        clients: 1.0..=1024.0,
        value_bytes: 16.0..=4096.0,
        count: 20000.0..=400000.0,
        stored_bytes: 32.0..=2048.0,
    },
};
