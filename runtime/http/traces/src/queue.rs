//! Bounds the spans that wait for the collector, in number and in bytes, and counts those that are lost.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Span, SpanData, SpanExporter, SpanProcessor,
};
use synod::telemetry::{Counter, Metrics};

/// Maximum number of spans that wait or are being sent.
const SPANS_MAX: usize = 8_192;
/// Maximum size of these spans.
const BYTES_MAX: usize = 16 << 20;
/// Each span counts as at least this much, so that one limit keeps both.
const SPAN_BYTES_MIN: usize = BYTES_MAX / SPANS_MAX;
/// About how much memory an attribute, an event or a link takes beside its text.
const ITEM_BYTES: usize = 80;
/// Maximum number of spans in a request.
const BATCH_MAX: usize = 512;
/// Maximum time that a span waits for others while the collector keeps up.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// The size of the spans between their end and the collector's answer.
#[derive(Debug, Default)]
pub(crate) struct SpanBudget {
    bytes: AtomicUsize,
    /// Whether the program ends, so that no batch waits for a retry.
    pub(crate) is_closing: AtomicBool,
    counters: OnceLock<SpanCounters>,
}

#[derive(Debug)]
struct SpanCounters {
    exported: Counter,
    dropped: Counter,
}

/// Hands ended spans to a thread that sends them in batches. It never waits.
#[derive(Debug)]
pub(crate) struct SpanQueue {
    batches: BatchSpanProcessor,
    budget: Arc<SpanBudget>,
}

impl SpanBudget {
    pub(crate) fn count_in(&self, metrics: &Metrics) {
        self.counters.get_or_init(|| SpanCounters {
            exported: metrics.counter("synod_spans_exported", "Spans that the collector of traces accepted"),
            dropped: metrics.counter("synod_spans_dropped", "Spans lost to a slow or failing collector"),
        });
    }

    /// Frees the room of spans that were sent, or given up.
    pub(crate) fn release(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    pub(crate) fn count(&self, exported: u64, dropped: u64) {
        if let Some(counters) = self.counters.get() {
            counters.exported.inc_by(exported);
            counters.dropped.inc_by(dropped);
        }
    }

    fn admits(&self, bytes: usize) -> bool {
        let add = |held: usize| held.checked_add(bytes).filter(|sum| *sum <= BYTES_MAX);
        self.bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok()
    }
}

impl SpanQueue {
    /// `collector` has to release from `budget` what it gets.
    pub(crate) fn start(collector: impl SpanExporter + 'static, budget: Arc<SpanBudget>) -> Self {
        let config = BatchConfigBuilder::default()
            .with_max_queue_size(SPANS_MAX)
            .with_max_export_batch_size(BATCH_MAX)
            .with_scheduled_delay(BATCH_DELAY);
        Self { batches: BatchSpanProcessor::new(collector, config.build()), budget }
    }
}

impl SpanProcessor for SpanQueue {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        if self.budget.admits(bytes_of(&span)) {
            self.batches.on_end(span);
        } else {
            self.budget.count(0, 1);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.batches.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.budget.is_closing.store(true, Ordering::Relaxed);
        self.batches.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.batches.set_resource(resource);
    }
}

/// The size of a span in the budget.
pub(crate) fn bytes_of(span: &SpanData) -> usize {
    let of_all = |attributes: &[KeyValue]| -> usize {
        attributes.iter().map(|it| ITEM_BYTES + it.value.as_str().len()).sum()
    };
    let events: usize =
        span.events.iter().map(|it| ITEM_BYTES + it.name.len() + of_all(&it.attributes)).sum();
    let links: usize = span.links.iter().map(|it| ITEM_BYTES + of_all(&it.attributes)).sum();
    SPAN_BYTES_MIN.max(size_of::<SpanData>() + span.name.len() + of_all(&span.attributes) + events + links)
}
