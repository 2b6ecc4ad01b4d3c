//! A closed queueing loop with group commit, and the memory of a node.
//!
//! Not a model of reads, handlers, failures, or the bandwidth of disks and links.
//! The loop is solved by mean value analysis, with the approximation of Bard and Schweitzer.

use super::constants::{AWAKE_BYTES, costs_of};
use super::inputs::{CapacityInputs, REPLICAS, SHARDS, WriteKind};

const MIB: f64 = 1_048_576.0;
/// The default of `EntityOptions::awake_max`.
const AWAKE_MAX: f64 = 1e6;
/// The default of `EntityOptions::memory_bytes`.
const RESIDENT_MIB: f64 = 64.0;
/// An entity with fewer stored bytes keeps them in memory.
const PAGED_BYTES_MIN: f64 = 128.0;
/// Entries that a replica of the map caches.
const MAP_LOG_MIB: f64 = 8.0;
/// Entries that a replica of a shard caches: 4 MiB until a snapshot, and 1 MiB below it.
const SHARD_LOG_MIB: f64 = 5.0;
/// With a longer round trip, calls do not stream: a queue sends one bundle at a time.
const STREAMED_RTT_MAX_MS: f64 = 20.0;

#[derive(Clone, Copy, Debug)]
pub(super) struct WriteEstimate {
    pub(super) writes_per_second: f64,
    /// The mean.
    pub(super) latency_ms: f64,
    pub(super) bottleneck: Bottleneck,
}

/// The largest part of the latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bottleneck {
    Processor,
    Disk,
    RoundTrips,
}

/// In one cycle of the loop, each client writes once. So the time of a cycle is the mean latency.
pub(super) fn estimate_writes(inputs: &CapacityInputs) -> WriteEstimate {
    let (costs, clients) = (costs_of(inputs.workload), inputs.clients);
    // One client has one batch. Further clients share more and more of them.
    let batches = clients * costs.batches / (clients + costs.batches - 1.0);
    let (shards, shard_wait) = match inputs.workload {
        WriteKind::Map => (0.0, 0.0),
        // A shard has one round under way. A write that finds one waits for half of it.
        WriteKind::Entities => (SHARDS * busy_share(clients), busy_share(clients - 1.0) / 2.0),
    };
    let write_us = costs.write_us + inputs.value_bytes * costs.byte_ns / 1e3;
    // The work of three nodes. Further nodes take over writes, but have batches of their own.
    let writes_us = (clients * write_us + shards * costs.shard_us) * replicated_share(inputs);
    let work_ms = (writes_us + batches * costs.batch_us) / 1e3;

    let cores = 1.0 + (inputs.cores - 1.0) * costs.core_gain;
    // The part of the work for which batches queue. The rest runs on other cores or machines, and only delays a batch.
    let queued_share =
        if inputs.one_machine { 1.0 / cores } else { costs.node_share * costs.thread_share.max(1.0 / cores) };
    let (queued_ms, parallel_ms) = (work_ms * queued_share, work_ms * (1.0 - queued_share) / batches);

    // From the client to the leader, and from there to a follower. The leader syncs while the follower does.
    let network_ms = 2.0 * inputs.rtt_ms;
    let disk_ms = inputs.sync_ms + sync_wait_ms(inputs.sync_ms, network_ms + work_ms / batches, clients);
    // A streamed call waits only for the trip to a follower. A bundle also waits for the trip to the leader.
    let awaited_ms = if inputs.rtt_ms <= STREAMED_RTT_MAX_MS { inputs.rtt_ms } else { network_ms };
    let (network_ms, disk_ms) = (network_ms + awaited_ms * shard_wait, disk_ms * (1.0 + shard_wait));
    let latency_ms = cycle_ms(queued_ms, parallel_ms + network_ms + disk_ms, batches);

    let bottleneck = if latency_ms - network_ms - disk_ms >= network_ms.max(disk_ms) {
        Bottleneck::Processor
    } else if disk_ms >= network_ms {
        Bottleneck::Disk
    } else {
        Bottleneck::RoundTrips
    };
    WriteEstimate { writes_per_second: 1e3 * clients / latency_ms, latency_ms, bottleneck }
}

/// The largest cluster in which each node adds writes.
pub(super) fn useful_nodes(inputs: &CapacityInputs) -> f64 {
    if inputs.workload == WriteKind::Map || inputs.one_machine { REPLICAS } else { SHARDS }
}

/// The smallest cluster for so many writes a second, if there is one.
pub(super) fn nodes_needed(inputs: &CapacityInputs, writes: f64) -> Option<u32> {
    let rate = |nodes: u32| estimate_writes(&CapacityInputs { nodes: nodes.into(), ..*inputs });
    (REPLICAS as u32..=useful_nodes(inputs) as u32).find(|&nodes| rate(nodes).writes_per_second >= writes)
}

/// The memory of a node after each key or entity was written once.
pub(super) fn memory_mib(inputs: &CapacityInputs) -> f64 {
    let (costs, replicas) = (costs_of(inputs.workload), inputs.count * replicated_share(inputs));
    let stored_mib = replicas * inputs.stored_bytes() / MIB;
    let (resident_mib, awake) = match inputs.workload {
        WriteKind::Map => (stored_mib, 0.0),
        WriteKind::Entities => {
            let is_paged = inputs.stored_bytes() >= PAGED_BYTES_MIN;
            let max_mib = if is_paged { RESIDENT_MIB + log_cache_mib(inputs) } else { f64::INFINITY };
            (stored_mib.min(max_mib), AWAKE_MAX.min(inputs.count / inputs.nodes))
        }
    };
    let bytes = replicas * costs.replica_bytes + awake * (AWAKE_BYTES + inputs.state_bytes.unwrap_or(0.0));
    costs.base_mib + bytes / MIB + resident_mib * costs.copies
}

/// The most that a node caches of its logs. Continued writing fills these caches, even with few keys.
pub(super) fn log_cache_mib(inputs: &CapacityInputs) -> f64 {
    match inputs.workload {
        WriteKind::Map => MAP_LOG_MIB,
        WriteKind::Entities => SHARD_LOG_MIB * SHARDS * replicated_share(inputs),
    }
}

/// The expected share of the shards that so many random writes reach.
fn busy_share(writes: f64) -> f64 {
    1.0 - (1.0 - 1.0 / SHARDS).powf(writes)
}

/// The share of all writes and data that the busiest node gets. The map is one group, whatever the number of nodes.
fn replicated_share(inputs: &CapacityInputs) -> f64 {
    match inputs.workload {
        WriteKind::Map => 1.0,
        WriteKind::Entities => REPLICAS / inputs.nodes,
    }
}

/// A log has one sync at a time, so a write waits for the rest of the one in progress.
///
/// That is half a sync for a write that arrives at random. It is a whole one for a client that returns at once, just after the next sync began.
fn sync_wait_ms(sync_ms: f64, away_ms: f64, clients: f64) -> f64 {
    let busy = 1.0 - (-(clients - 1.0) * sync_ms / (sync_ms + away_ms)).exp();
    busy * (sync_ms - away_ms.min(sync_ms) / 2.0)
}

/// The cycle time of `batches` that pass a delay, and a queue that is busy for `queued_ms` in each cycle.
///
/// It is the sum of both for one batch, and tends to the larger one for many.
fn cycle_ms(queued_ms: f64, delay_ms: f64, batches: f64) -> f64 {
    let root = ((queued_ms - delay_ms).powi(2) + 4.0 * queued_ms * delay_ms / batches).sqrt();
    (queued_ms + delay_ms + root) / 2.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writes(line: &str) -> WriteEstimate {
        estimate_writes(&CapacityInputs::of(line))
    }

    fn memory(line: &str) -> f64 {
        memory_mib(&CapacityInputs::of(line))
    }

    fn assert_near(got: f64, wanted: f64) {
        assert!((got / wanted - 1.0).abs() < 0.01, "{got} is not {wanted}");
    }

    #[test]
    fn latency_counts_round_trips_and_syncs() {
        for (line, latency_ms, bottleneck) in [
            ("--clients 1 --rtt-ms 3000 --sync-ms 1000", 7_000.0, Bottleneck::RoundTrips),
            ("--clients 1 --rtt-ms 1000 --sync-ms 3000 --workload entities", 5_000.0, Bottleneck::Disk),
            ("--clients 64 --sync-ms 5000", 10_000.0, Bottleneck::Disk),
            ("--clients 64 --rtt-ms 3000 --sync-ms 1000", 7_500.0, Bottleneck::RoundTrips),
            ("--clients 2048 --rtt-ms 10000 --workload entities", 30_000.0, Bottleneck::RoundTrips),
        ] {
            assert_near(writes(line).latency_ms, latency_ms);
            assert_eq!(writes(line).bottleneck, bottleneck, "{line}");
        }
    }

    #[test]
    fn streams_save_half_a_round_trip_at_a_busy_shard() {
        let load = "--workload entities --clients 2048 --nodes 256 --cores 8";
        let [streamed, bundled] = ["20", "20.001"].map(|rtt| writes(&format!("{load} --rtt-ms {rtt}")));
        assert_near(bundled.latency_ms - streamed.latency_ms, 10.0);
    }

    #[test]
    fn cores_add_writes_until_one_thread_is_full() {
        let (costs, load) = (costs_of(WriteKind::Map), "--clients 1000000 --value-bytes 1000");
        let rate = |machines: &str| writes(&format!("{load} {machines}")).writes_per_second;
        let one_core = 1e6 / (costs.write_us + costs.byte_ns);
        assert_near(rate("--cores 1 --one-machine"), one_core);
        let rates = ["--cores 1 --one-machine", "--cores 2 --one-machine", "--cores 2"].map(rate);
        assert!(rates.is_sorted_by(|less, more| less < more), "{rates:?}");
        assert_eq!(rate("--cores 512"), rate("--cores 1024"));
        assert!(rate("--cores 1024") < one_core / costs.node_share / costs.thread_share);
        assert_eq!(writes(load).bottleneck, Bottleneck::Processor);
    }

    #[test]
    fn entities_grow_with_nodes_and_the_map_does_not() {
        let entities = CapacityInputs::of("--workload entities --clients 8192");
        let rate = writes("--workload entities --clients 8192 --nodes 7").writes_per_second;
        assert_eq!(
            [1.0, rate, rate + 1.0, 1e9].map(|it| nodes_needed(&entities, it)),
            [Some(3), Some(7), Some(8), None]
        );
        assert_eq!(nodes_needed(&CapacityInputs { one_machine: true, ..entities }, rate), None);

        let (map, rate) = (CapacityInputs::of(""), writes("").writes_per_second);
        assert_eq!([rate, rate + 1.0].map(|it| nodes_needed(&map, it)), [Some(3), None]);
        assert_eq!((writes("--nodes 9").writes_per_second, memory("--nodes 9")), (rate, memory("")));
    }

    #[test]
    fn values_are_stored_with_the_size_of_their_writes_unless_another_is_given() {
        assert_eq!(memory("--value-bytes 100000"), memory("--stored-bytes 100000"));
        assert_eq!(memory("--value-bytes 100000 --stored-bytes 256"), memory(""));
    }

    #[test]
    fn memory_of_entities_stops_at_the_limits_of_a_host() {
        let of = |line: &str| memory(&format!("--workload entities {line}"));
        assert_near(of("--count 200000 --nodes 6"), of("--count 100000"));
        assert_near(of("--stored-bytes 1000000"), of("--stored-bytes 2000000"));
        assert!(of("--count 100000000 --stored-bytes 127") > of("--count 100000000 --stored-bytes 128"));
        assert_near(of("--count 9000000 --state-bytes 1048576") - of("--count 9000000"), AWAKE_MAX);
    }
}
