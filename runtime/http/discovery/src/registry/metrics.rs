//! The metrics of the registry. The only text from users in a label is a valid name of a service.

use synod::telemetry::{Counter, Gauge, GaugeFamily, Labels, Metrics};

use crate::registry::check::Health;

const HEALTHS: [Health; 3] = [Health::Passing, Health::Warning, Health::Critical];

#[derive(Clone)]
pub(super) struct RegistryMetrics {
    instances: GaugeFamily,
    runs: [Counter; 3],
    pub(super) monitored: Gauge,
    pub(super) heartbeats_in_memory: Counter,
    pub(super) heartbeats_written: Counter,
    pub(super) removals: Counter,
    pub(super) grace_periods: Counter,
}

impl RegistryMetrics {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let instances = metrics
            .gauges("synod_registry_instances", "Instances in this node's mirror, by service and health");
        let runs =
            metrics.counters("synod_registry_check_runs", "Runs of active checks on this node, by result");
        let heartbeats = metrics
            .counters("synod_registry_heartbeats", "Heartbeats that this node took, by where they went");
        let label = |name, value: &str| vec![(name, value.to_owned())];
        let heartbeats = |to| heartbeats.get_or_create(&label("to", to)).clone();
        Self {
            instances,
            runs: HEALTHS.map(|it| runs.get_or_create(&label("health", it.as_str())).clone()),
            monitored: metrics.gauge("synod_registry_monitored", "Instances that this node monitors"),
            heartbeats_in_memory: heartbeats("memory"),
            heartbeats_written: heartbeats("row"),
            removals: metrics
                .counter("synod_registry_removals", "Dead instances that this node deregistered"),
            grace_periods: metrics.counter(
                "synod_registry_grace_periods",
                "How often this node restarted its times to live, after a stall or a lost majority",
            ),
        }
    }

    /// The gauges of a service, in the order of [`Health`].
    pub(super) fn instances(&self, service: &str) -> [Gauge; 3] {
        HEALTHS.map(|health| self.instances.get_or_create(&labels(service, health)).clone())
    }

    pub(super) fn remove_instances(&self, service: &str) {
        HEALTHS.into_iter().for_each(|health| _ = self.instances.remove(&labels(service, health)));
    }

    pub(super) const fn runs(&self, health: Health) -> &Counter {
        &self.runs[health as usize]
    }
}

fn labels(service: &str, health: Health) -> Labels {
    vec![("service", service.to_owned()), ("health", health.as_str().to_owned())]
}
