//! A node's registry of metrics, in the Prometheus text format, and the context of traces.
//!
//! A value of the node, never a global; spans and events go through `tracing`.

pub use synod_telemetry::{
    Certificates, Counter, CounterFamily, Gauge, GaugeFamily, Histogram, Labels, Metrics, Purpose,
    TraceContext,
};
