//! A node's registry of metrics, in the Prometheus text format, its figures of load, and the context of traces.
//!
//! This crate never exports anything, and never decides anything from a figure. A registry is a value of one node, and no global.
//!
//! Programs use it through the crate `synod`. Its other public items serve the crates of synod, and change in any release.
#![allow(missing_docs)]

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

pub use batched_histogram::{BatchedHistogram, BatchedHistograms, DurationCounts};
pub use certificates::PERIOD as CERTIFICATES_PERIOD;
pub use certificates::{Certificates, Purpose};
pub use failure_share::FailureShare;
pub use load_profile::{LoadKey, LoadProfile, LoadRanking, LoadRow, LoadSample};
pub use metrics::FloatGaugeFamily;
pub use metrics::HistogramFamily;
pub use metrics::{Counter, CounterFamily, Gauge, GaugeFamily, Histogram, Labels, Metrics};
pub use node_load::{NodeLoad, PoolAsks, QueuedCalls, time_text};
pub use recent_delay::RecentDelay;
pub use shard_figures::ShardFigures;
pub use trace_context::TraceContext;
pub use trace_sampler::TraceSampler;
pub use trace_span::TraceSpan;
