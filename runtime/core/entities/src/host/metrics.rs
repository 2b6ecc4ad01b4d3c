//! The metrics of the entities on a host. Their labels come only from the host's own kinds, never from a message.
//!
//! A region counts in its own memory and publishes once a tick, so a message costs no lock and no allocation.

use std::sync::Arc;
use std::time::Duration;

use synod_cluster::node::{Node, Service};
use synod_telemetry::{
    BatchedHistogram, BatchedHistograms, Counter, CounterFamily, DurationCounts, Gauge, GaugeFamily,
    Histogram, HistogramFamily, Labels,
};
use synod_wire::error::Cause;

use crate::host::host_load::HostLoad;
use crate::host::workflow_gauges::{WorkflowGauges, WorkflowShare};
use crate::model::kinds::registry::Kinds;
use crate::model::turn_failure::Unhandled;
use crate::naming::pool::PoolName;
use crate::persistence::outbox::Outbox;

/// The label for all kinds that the host lacks. No kind can have this name.
const UNKNOWN_KIND: &str = "(unknown)";
/// The causes with a label of their own. The last one stands for all others.
const CAUSES: [Cause; 7] = [
    Cause::Panicked,
    Cause::Decode,
    Cause::Encode,
    Cause::TooLarge,
    Cause::MailboxFull,
    Cause::Unsupported,
    Cause::Other,
];
/// A reminder is late if it is not handled so many ticks after it was due.
const LATE_TICKS: usize = 10;
/// Maximum number of due reminders that a shard looks at in a tick.
const COUNTED_MAX: usize = 10_000;
const COMMIT_BOUNDS_SECONDS: [f64; 10] = [0.001, 0.002_5, 0.005, 0.01, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0];

/// The metrics that a node registers once, for all its pools.
struct EntityMetricFamilies {
    seconds: BatchedHistograms<Labels>,
    commit_seconds: HistogramFamily,
    load: Arc<HostLoad>,
    failures: CounterFamily,
    wake_failures: CounterFamily,
    failing_sends: GaugeFamily,
    late_reminders: GaugeFamily,
    hostless_shards: GaugeFamily,
    workflows: GaugeFamily,
    keys: GaugeFamily,
    transactions: CounterFamily,
    locks: GaugeFamily,
    erasures: CounterFamily,
    expiries: CounterFamily,
    history_bytes: CounterFamily,
    rebuilds: CounterFamily,
    reruns: CounterFamily,
    disk_waits: CounterFamily,
    converted_rows: CounterFamily,
    step_failures: CounterFamily,
}

impl Service for EntityMetricFamilies {}

/// The metrics of one pool on its host.
pub(crate) struct HostMetrics {
    /// Ordered by name, and then [`UNKNOWN_KIND`].
    kinds: Vec<KindMetrics>,
    pub(super) commit_seconds: Histogram,
    pub(super) load: Arc<HostLoad>,
    failing_sends: Gauge,
    late_reminders: Gauge,
    pub(crate) hostless_shards: Gauge,
    pub(crate) erasures: Counter,
    pub(crate) expiries: Counter,
    pub(crate) history_bytes: Counter,
    pub(crate) rebuilds: Counter,
    pub(crate) reruns: Counter,
    pub(crate) disk_waits: Counter,
    pub(crate) converted_rows: Counter,
    workflows: Arc<WorkflowGauges>,
    /// Committed and aborted.
    transactions: [Counter; 2],
    locks: Gauge,
    pub(crate) step_failures: CounterFamily,
}

struct KindMetrics {
    name: String,
    seconds: BatchedHistogram,
    /// In the order of [`CAUSES`].
    failures: [Counter; CAUSES.len()],
    wake_failures: Counter,
}

/// One region's part in them.
pub(crate) struct RegionMetrics {
    /// How many turns have run.
    pub(super) handled: u64,
    /// How often an entity has met a limit or was not saved. Few of these are logged.
    pub(super) complaints: u64,
    host: Arc<HostMetrics>,
    /// Not published yet, in the order of the host's kinds.
    seconds: Vec<DurationCounts>,
    /// What this region has added to the gauges.
    failing_sends: i64,
    late_reminders: i64,
    locks: i64,
    side: WorkflowShare,
    /// The number of the outbox's last message at each of the last ticks, the oldest first.
    last_numbers: [u64; LATE_TICKS],
}

impl EntityMetricFamilies {
    fn of(node: &Node) -> Arc<Self> {
        if let Some(families) = node.service() {
            return families;
        }
        let metrics = node.metrics();
        let families = Arc::new(Self {
            seconds: metrics.batched_histograms(
                "synod_entity_message_seconds",
                "Time to wake an entity and run its handler, without the wait for the log",
            ),
            commit_seconds: metrics.histograms(
                "synod_entity_commit_seconds",
                "Time until a shard's log has committed a round of changes, by pool",
                || Histogram::new(COMMIT_BOUNDS_SECONDS),
            ),
            load: HostLoad::start(node),
            failures: metrics
                .counters("synod_entity_message_failures", "Messages that entities could not handle"),
            wake_failures: metrics.counters(
                "synod_entity_wake_failures",
                "Messages to entities whose stored state or events cannot be read",
            ),
            failing_sends: metrics
                .gauges("synod_entity_failing_sends", "Sends and reminders that failed and wait for a retry"),
            late_reminders: metrics.gauges(
                "synod_entity_late_reminders",
                "Reminders that are not handled 10 s after they were due",
            ),
            hostless_shards: metrics
                .gauges("synod_shards_without_host", "Shards of this node that have had no host for 5 s"),
            workflows: metrics
                .gauges("synod_workflows", "Workflows in the shards that this node owns, by state"),
            erasures: metrics.counters("synod_entity_erasures", "Erasures of entities on this host"),
            expiries: metrics.counters("synod_entity_expiries", "Entities that have expired on this host"),
            converted_rows: metrics
                .counters("synod_entity_converted_rows", "Rows that were moved out of an earlier collection"),
            history_bytes: metrics.counters("synod_entity_history_bytes", "Bytes written to histories"),
            rebuilds: metrics.counters("synod_entity_rebuilds", "Entities repaired from their history"),
            disk_waits: metrics.counters(
                "synod_entity_disk_waits",
                "Times that a shard waited for entities or rows which the system did not have in memory",
            ),
            reruns: metrics.counters(
                "synod_entity_reruns",
                "Handlers that stopped for rows from the disk, to run again",
            ),
            step_failures: metrics
                .counters("synod_workflow_step_failures", "Failed attempts of the steps of workflows"),
            transactions: metrics
                .counters("synod_entity_transactions", "Transactions that shards of this node have decided"),
            locks: metrics.gauges("synod_entity_locks", "Entities that undecided transactions hold"),
            keys: metrics.gauges(
                "synod_entity_idempotency_keys",
                "Idempotency keys in the shards that this node owns",
            ),
        });
        node.add_service(families.clone());
        families
    }
}

impl HostMetrics {
    pub(crate) fn new(node: &Node, pool: &PoolName, kinds: &Kinds) -> Arc<Self> {
        let families = EntityMetricFamilies::of(node);
        let of_kind = |name: &str| {
            let labels = vec![("kind", name.to_owned())];
            let failed = |cause: Cause| vec![("kind", name.to_owned()), ("cause", cause.to_string())];
            KindMetrics {
                name: name.to_owned(),
                seconds: families.seconds.get_or_create_owned(&labels),
                failures: CAUSES.map(|cause| families.failures.get_or_create_owned(&failed(cause))),
                wake_failures: families.wake_failures.get_or_create_owned(&labels),
            }
        };
        let labels = vec![("pool", pool.to_string())];
        Arc::new(Self {
            kinds: kinds.names().chain([UNKNOWN_KIND]).map(of_kind).collect(),
            commit_seconds: families.commit_seconds.get_or_create_owned(&labels),
            load: families.load.clone(),
            failing_sends: families.failing_sends.get_or_create_owned(&labels),
            late_reminders: families.late_reminders.get_or_create_owned(&labels),
            hostless_shards: families.hostless_shards.get_or_create_owned(&labels),
            erasures: families.erasures.get_or_create_owned(&labels),
            expiries: families.expiries.get_or_create_owned(&labels),
            converted_rows: families.converted_rows.get_or_create_owned(&labels),
            history_bytes: families.history_bytes.get_or_create_owned(&labels),
            rebuilds: families.rebuilds.get_or_create_owned(&labels),
            disk_waits: families.disk_waits.get_or_create_owned(&labels),
            reruns: families.reruns.get_or_create_owned(&labels),
            transactions: ["committed", "aborted"].map(|result| {
                families
                    .transactions
                    .get_or_create_owned(&vec![("pool", pool.to_string()), ("result", result.to_owned())])
            }),
            locks: families.locks.get_or_create_owned(&labels),
            workflows: WorkflowGauges::new(node, pool, &families.workflows, &families.keys),
            step_failures: families.step_failures.clone(),
        })
    }

    pub(crate) fn count_wake_failure(&self, kind: &str) {
        self.kinds[self.position(kind)].wake_failures.inc();
    }

    fn position(&self, kind: &str) -> usize {
        let known = &self.kinds[..self.kinds.len() - 1];
        known.binary_search_by(|it| it.name.as_str().cmp(kind)).unwrap_or(known.len())
    }
}

impl RegionMetrics {
    pub(crate) fn new(host: Arc<HostMetrics>) -> Self {
        let seconds = vec![DurationCounts::default(); host.kinds.len()];
        let side = WorkflowShare::default();
        Self {
            handled: 0,
            complaints: 0,
            host,
            seconds,
            failing_sends: 0,
            late_reminders: 0,
            locks: 0,
            side,
            last_numbers: [0; LATE_TICKS],
        }
    }

    pub(crate) fn count_message(&mut self, kind: &str, time: Duration, failure: Option<Unhandled>) {
        if failure == Some(Unhandled::Paged) {
            return;
        }
        let position = self.host.position(kind);
        self.seconds[position].observe(time);
        if let Some(Unhandled::Refused(refusal)) = failure {
            let cause = CAUSES.iter().position(|it| *it == refusal.cause()).unwrap_or(CAUSES.len() - 1);
            self.host.kinds[position].failures[cause].inc();
        }
    }

    pub(crate) fn publish_transactions(&mut self, (committed, aborted): (u64, u64), locks: usize) {
        self.host.transactions[0].inc_by(committed);
        self.host.transactions[1].inc_by(aborted);
        self.host.locks.inc_by(locks as i64 - std::mem::replace(&mut self.locks, locks as i64));
    }

    /// `share` is `None` unless the region owns its shard.
    pub(crate) fn publish_workflows(&mut self, share: Option<WorkflowShare>) {
        self.host.workflows.replace(&mut self.side, share.unwrap_or_default());
    }

    /// Call it once a tick. `outbox` is `None` unless the region owns its shard.
    pub(crate) fn publish(&mut self, outbox: Option<&Outbox>, failing_sends: usize) {
        let late = outbox.map_or(0, |outbox| outbox.due_reminders(self.last_numbers[0], COUNTED_MAX));
        self.last_numbers.rotate_left(1);
        self.last_numbers[LATE_TICKS - 1] = outbox.map_or(0, Outbox::last_number);
        let replace = |gauge: &Gauge, own: &mut i64, new: usize| {
            gauge.inc_by(new as i64 - std::mem::replace(own, new as i64));
        };
        replace(&self.host.late_reminders, &mut self.late_reminders, late);
        replace(&self.host.failing_sends, &mut self.failing_sends, failing_sends);
        for (kind, counts) in self.host.kinds.iter().zip(&mut self.seconds) {
            kind.seconds.take_from(counts);
        }
    }
}

impl Drop for RegionMetrics {
    fn drop(&mut self) {
        self.publish(None, 0);
        self.publish_transactions((0, 0), 0);
        self.publish_workflows(None);
    }
}
