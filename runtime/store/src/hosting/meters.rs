//! The metrics of stores, each with the label `store`.

use synod::services::Outcome;
use synod::telemetry::{Counter, CounterFamily, GaugeFamily, Labels, Metrics};

use crate::error::StoreError;
use crate::hosting::status::ReplicaStatus;

/// The families of a node.
pub(super) struct StoreMeters {
    requests: CounterFamily,
    repairs: CounterFamily,
    records: GaugeFamily,
    bytes: GaugeFamily,
    moving: GaugeFamily,
}

/// The requests of one kind to one store.
pub(super) struct RequestCounters {
    succeeded: Counter,
    not_executed: Counter,
    unknown: Counter,
}

impl StoreMeters {
    pub(super) fn new(metrics: &Metrics) -> Self {
        Self {
            requests: metrics
                .counters("synod_store_requests", "Requests to stores, by operation and outcome"),
            repairs: metrics.counters("synod_store_repairs", "Keys that were repaired or removed, by kind"),
            records: metrics.gauges("synod_store_records", "Keys, tombstones and hints on this node"),
            bytes: metrics.gauges("synod_store_bytes", "Approximate size of a store on this node"),
            moving: metrics.gauges("synod_store_moving", "1 while keys move to another ring"),
        }
    }

    pub(super) fn requests(&self, store: &str, operation: &str) -> RequestCounters {
        let counter =
            |outcome| self.requests.get_or_create(&request_labels(store, operation, outcome)).clone();
        RequestCounters {
            succeeded: counter("ok"),
            not_executed: counter("not_executed"),
            unknown: counter("unknown"),
        }
    }

    /// Removes the counters of a dropped store.
    pub(super) fn clear_requests(&self, store: &str) {
        for operation in ["read", "write"] {
            for outcome in ["ok", "not_executed", "unknown"] {
                self.requests.remove(&request_labels(store, operation, outcome));
            }
        }
    }

    /// Removes the figures of all machines. Those that still run are shown again.
    pub(super) fn clear_states(&self) {
        self.repairs.clear();
        [&self.records, &self.bytes, &self.moving].into_iter().for_each(GaugeFamily::clear);
    }

    pub(super) fn show(&self, store: &str, status: &ReplicaStatus) {
        let gauge = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        for (kind, count) in [("key", status.keys), ("tombstone", status.tombstones), ("hint", status.hints)]
        {
            self.records.get_or_create(&labels(store, "kind", kind)).set(gauge(count));
        }
        for (kind, total) in &status.repairs {
            let counter = self.repairs.get_or_create(&labels(store, "kind", kind));
            counter.inc_by(total.saturating_sub(counter.get()));
        }
        let labels = vec![("store", store.to_owned())];
        if let Some(bytes) = status.bytes {
            self.bytes.get_or_create(&labels).set(gauge(bytes));
        }
        self.moving.get_or_create(&labels).set(status.layout.is_moving().into());
    }
}

impl RequestCounters {
    pub(super) fn count<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        match &result {
            Ok(_) => self.succeeded.inc(),
            Err(error) if error.outcome == Outcome::NotExecuted => self.not_executed.inc(),
            Err(_) => self.unknown.inc(),
        };
        result
    }
}

fn request_labels(store: &str, operation: &str, outcome: &str) -> Labels {
    let mut labels = labels(store, "operation", operation);
    labels.push(("outcome", outcome.to_owned()));
    labels
}

fn labels(store: &str, name: &'static str, value: &str) -> Labels {
    vec![("store", store.to_owned()), (name, value.to_owned())]
}
