//! The measured constants of the model, and the inputs for which it is checked.
//!
//! The two shares come from the processor times of threads. The other costs are least-squares fits, unless a comment says otherwise.
//!
//! They are fitted to 48 runs on a Xeon at 2.0 GHz: `synod bench kv --measure native` or `memory`, and `synod bench entities --measure events`
//! or `stored`. Three nodes and the client shared one or two cores (`taskset`), and a disk or a tmpfs with delayed syncs.
//! The sync time is that of three writers at once. A preloaded library delayed the datagrams.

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

/// Memory of an awake entity beside its state: `entity_memory` of `synod bench entities`. Two runs gave 308 and 332.
pub(super) const AWAKE_BYTES: f64 = 308.0;

pub(super) const fn costs_of(workload: WriteKind) -> &'static WorkloadCosts {
    match workload {
        WriteKind::Map => &MAP,
        WriteKind::Entities => &ENTITIES,
    }
}

const MAP: WorkloadCosts = WorkloadCosts {
    write_us: 25.1,
    byte_ns: 20.6,
    shard_us: 0.0,
    batch_us: 436.0,
    batches: 1.79,
    core_gain: 1.0,
    node_share: 0.37,
    thread_share: 0.91,
    base_mib: 54.5,
    replica_bytes: 154.0,
    copies: 1.33,
    checked: CheckedRanges {
        cores: 1.0..=2.0,
        sync_ms: 0.0048..=8.1,
        rtt_ms: 0.022..=16.0,
        clients: 1.0..=1024.0,
        value_bytes: 16.0..=4096.0,
        count: 20000.0..=400000.0,
        stored_bytes: 32.0..=2048.0,
    },
};

const ENTITIES: WorkloadCosts = WorkloadCosts {
    // Set by hand, to about the cost of an ask. A free fit gives nearly zero, which overestimates large loads.
    write_us: 20.0,
    byte_ns: 47.0,
    shard_us: 83.4,
    batch_us: 960.0,
    batches: 6.24,
    core_gain: 0.623,
    node_share: 0.3,
    thread_share: 0.24,
    base_mib: 68.8,
    // Set by hand, from a run with a million entities.
    replica_bytes: 105.0,
    copies: 1.49,
    checked: CheckedRanges {
        cores: 1.0..=2.0,
        sync_ms: 0.0046..=8.1,
        rtt_ms: 0.024..=16.0,
        clients: 1.0..=1024.0,
        value_bytes: 16.0..=4096.0,
        count: 20000.0..=300000.0,
        stored_bytes: 32.0..=2048.0,
    },
};
