//! The gauges of a host. Each shows the sum over the pools that the node hosts.

use synod_telemetry::{Gauge, Metrics};

/// The gauges of one node.
#[derive(Clone)]
pub(crate) struct ShardGauges([Gauge; 5]);

/// One pool's part of a gauge.
pub(crate) struct GaugeShare {
    gauge: Gauge,
    value: i64,
}

impl ShardGauges {
    pub(crate) fn register(metrics: &Metrics) -> Self {
        Self([
            metrics.gauge("synod_shards_kept", "Shards with a replica on this node"),
            metrics.gauge("synod_shards_hosted", "Shards that this node leads"),
            metrics.gauge("synod_shards_moving", "Shards of this node's pools that move"),
            metrics.gauge(
                "synod_entity_outbox_bytes",
                "Undelivered sends and reminders in this node's replicas",
            ),
            metrics.gauge(
                "synod_entity_receipts",
                "Answers that this node's replicas keep for repeated messages",
            ),
        ])
    }

    /// In the order of their registration.
    pub(crate) fn shares(self) -> [GaugeShare; 5] {
        self.0.map(|gauge| GaugeShare { gauge, value: 0 })
    }
}

impl GaugeShare {
    pub(crate) fn set(&mut self, value: i64) {
        self.gauge.inc_by(value - std::mem::replace(&mut self.value, value));
    }
}
