//! A node's registry of metrics, in the Prometheus text format, and the context of traces.
//!
//! A value of the node, never a global; spans and events go through `tracing`.

mod batched_histogram;
mod certificates;
mod failure_share;
mod load_profile;
mod metrics;
mod node_load;
mod recent_delay;
mod shard_figures;
mod trace_context;
mod trace_sampler;
mod trace_span;
mod transport;

pub(crate) use batched_histogram::{BatchedHistogram, BatchedHistograms, DurationCounts};
pub(crate) use certificates::PERIOD as CERTIFICATES_PERIOD;
pub use certificates::{Certificates, Purpose};
#[doc(hidden)]
pub use failure_share::FailureShare;
#[doc(hidden)]
pub use load_profile::{LoadKey, LoadProfile, LoadRanking, LoadRow, LoadSample};
pub(crate) use metrics::FloatGaugeFamily;
#[doc(hidden)]
pub use metrics::HistogramFamily;
pub use metrics::{Counter, CounterFamily, Gauge, GaugeFamily, Histogram, Labels, Metrics};
#[doc(hidden)]
pub use node_load::{NodeLoad, PoolAsks, QueuedCalls, time_text};
pub(crate) use recent_delay::RecentDelay;
#[doc(hidden)]
pub use shard_figures::ShardFigures;
pub use trace_context::TraceContext;
#[doc(hidden)]
pub use trace_sampler::TraceSampler;
#[doc(hidden)]
pub use trace_span::TraceSpan;
