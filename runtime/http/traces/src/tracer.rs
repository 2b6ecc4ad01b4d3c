//! Connects synod's spans with OpenTelemetry: finds their parents in their fields, and tells synod the context of each thread.

use opentelemetry::trace::{
    Link, SpanBuilder, SpanContext, SpanId, SpanKind, TraceContextExt, TraceFlags, TraceId, TraceState,
    Tracer,
};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::trace::{Sampler, SamplingResult, SdkTracer, ShouldSample, Span};
use synod::telemetry::TraceContext;
use tracing::{Subscriber, span};
use tracing_subscriber::{Layer, layer};

/// The fields in which a span of synod names its parent. The parent of a sampled request without one is `none`.
const TRACE_FIELD: &str = "synod.trace";
const PARENT_FIELD: &str = "synod.parent";

/// Starts a span of synod below the parent that it names.
pub(crate) struct ParentFindingTracer(pub(crate) SdkTracer);

/// Samples this share of the program's own spans without a parent.
#[derive(Clone, Debug)]
pub(crate) struct RootSampler(pub(crate) f64);

/// Marks the context of a request that the node has sampled already.
struct SampledRequest;

/// Keeps synod's context of a thread equal to OpenTelemetry's. It has to follow OpenTelemetry's layer.
pub(crate) struct CurrentContextLayer;

impl Tracer for ParentFindingTracer {
    type Span = Span;

    fn build_with_context(&self, mut builder: SpanBuilder, parent: &Context) -> Span {
        let Some(span) = take_field(&mut builder, PARENT_FIELD) else {
            return self.0.build_with_context(builder, parent);
        };
        let trace = take_field(&mut builder, TRACE_FIELD).unwrap_or_default();
        let parent = match (TraceId::from_hex(&trace), SpanId::from_hex(&span)) {
            (Ok(trace), Ok(span)) => {
                let remote = SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::default());
                Context::new().with_remote_span_context(remote)
            }
            (Err(_), _) | (_, Err(_)) => Context::new().with_value(SampledRequest),
        };
        self.0.build_with_context(builder, &parent)
    }
}

impl ShouldSample for RootSampler {
    fn should_sample(
        &self,
        parent: Option<&Context>,
        trace: TraceId,
        name: &str,
        kind: &SpanKind,
        attributes: &[KeyValue],
        links: &[Link],
    ) -> SamplingResult {
        let is_sampled = parent.is_some_and(|parent| parent.get::<SampledRequest>().is_some());
        let sampler = if is_sampled { Sampler::AlwaysOn } else { Sampler::TraceIdRatioBased(self.0) };
        sampler.should_sample(parent, trace, name, kind, attributes, links)
    }
}

impl<S: Subscriber> Layer<S> for CurrentContextLayer {
    fn on_enter(&self, _: &span::Id, _: layer::Context<'_, S>) {
        TraceContext::replace_current(Context::map_current(sampled));
    }

    fn on_exit(&self, _: &span::Id, _: layer::Context<'_, S>) {
        TraceContext::replace_current(Context::map_current(sampled));
    }
}

fn take_field(builder: &mut SpanBuilder, name: &str) -> Option<String> {
    let attributes = builder.attributes.as_mut()?;
    let position = attributes.iter().position(|it| it.key.as_str() == name)?;
    Some(attributes.remove(position).value.as_str().into_owned())
}

fn sampled(context: &Context) -> Option<TraceContext> {
    let span = context.span();
    let ids = Some(span.span_context()).filter(|ids| ids.is_sampled())?;
    let (trace, span) = (ids.trace_id().to_bytes(), ids.span_id().to_bytes());
    TraceContext::from_ids(u128::from_be_bytes(trace), u64::from_be_bytes(span))
}
