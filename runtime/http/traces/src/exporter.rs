//! [`Exporter`]: turns the sampled spans of `tracing` into those of OpenTelemetry, and sends them to a collector.

use std::sync::Arc;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use synod::Node;
use synod::internal::telemetry::TraceSampler;
use synod::telemetry::Metrics;
use tracing::Subscriber;
use tracing_opentelemetry::OpenTelemetryLayer;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::registry::LookupSpan;

use crate::collector::CollectorClient;
use crate::options::{ExportOptions, OptionError};
use crate::queue::{SpanBudget, SpanQueue};
use crate::tracer::{CurrentContextLayer, ParentFindingTracer, RootSampler};

/// Maximum time for which the end of a program waits for the collector.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The export of one process, with a thread of its own. Dropping it sends the spans that wait, for two seconds at most.
pub struct Exporter {
    provider: SdkTracerProvider,
    budget: Arc<SpanBudget>,
    share: f64,
    trusts_callers: bool,
}

impl Exporter {
    /// Starts the thread. It connects once there are spans, so the collector may be down.
    ///
    /// # Errors
    /// As [`ExportOptions::check`].
    pub fn start(options: &ExportOptions) -> Result<Self, OptionError> {
        options.check()?;
        let budget = Arc::<SpanBudget>::default();
        let collector = CollectorClient::new(options, budget.clone())?;
        let instance = options.instance.clone().map(|name| KeyValue::new("service.instance.id", name));
        let resource =
            Resource::builder().with_service_name(options.service.clone()).with_attributes(instance);
        let provider = SdkTracerProvider::builder()
            .with_resource(resource.build())
            .with_sampler(Sampler::ParentBased(Box::new(RootSampler(options.share))))
            .with_span_processor(SpanQueue::start(collector, budget.clone()))
            .build();
        Ok(Self { provider, budget, share: options.share, trusts_callers: options.trust_callers })
    }

    /// The layer for the program's subscriber. It takes spans and events of the level `INFO` and above.
    #[must_use]
    pub fn layer<S>(&self) -> Box<dyn Layer<S> + Send + Sync>
    where
        S: Subscriber + for<'a> LookupSpan<'a> + Send + Sync,
    {
        let spans = OpenTelemetryLayer::new(ParentFindingTracer(self.provider.tracer("synod")))
            .with_location(false)
            .with_threads(false)
            .with_tracked_inactivity(false)
            .with_target(false);
        spans.and_then(CurrentContextLayer).with_filter(LevelFilter::INFO).boxed()
    }

    /// Lets a node sample the requests that come from outside its cluster, and count the spans in its metrics.
    pub fn attach(&self, node: &Node) {
        node.system().sample_traces(self.sampler(node.metrics(), node.env().seed));
    }

    /// The same for a process without a node, which samples by itself.
    #[doc(hidden)]
    pub fn sampler(&self, metrics: &Metrics, seed: u64) -> TraceSampler {
        self.budget.count_in(metrics);
        let sampler = TraceSampler::new(self.share, seed);
        if self.trusts_callers { sampler.trusting_callers() } else { sampler }
    }
}

impl Drop for Exporter {
    fn drop(&mut self) {
        if let Err(error) = self.provider.shutdown_with_timeout(FLUSH_TIMEOUT) {
            tracing::warn!(%error, "the last spans have not reached the collector");
        }
    }
}
