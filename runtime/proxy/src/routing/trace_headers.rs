//! The span of a request through the gateway, and the header `traceparent` on its way to the instance and back.
//!
//! A node that exports no traces leaves the header as it is.

use hyper::header::{HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Response};
use synod::Node;
use synod::internal::telemetry::{TraceSampler, TraceSpan};
use synod::telemetry::TraceContext;

use crate::document::route::ProxyRoute;

const TRACEPARENT: &str = "traceparent";
const TRACESTATE: &str = "tracestate";

/// Opens the span of a request if it is sampled. The instance gets the gateway's decision, and not the caller's.
pub(crate) fn begin(node: &Node, route: &ProxyRoute, head: &mut Parts) -> Option<TraceSpan> {
    let sampler = node.system().trace_sampler()?;
    begin_with(sampler, head, Some(&route.matcher.path.text), || format!("route {}", route.name))
}

/// The same without a node. `pattern` is that of the path.
pub(crate) fn begin_with(
    sampler: &TraceSampler,
    head: &mut Parts,
    pattern: Option<&str>,
    name: impl FnOnce() -> String,
) -> Option<TraceSpan> {
    let mut values = head.headers.get_all(TRACEPARENT).iter();
    let header = values.next().filter(|_| values.next().is_none()).map(HeaderValue::as_bytes);
    let caller = header.and_then(TraceContext::parse).map(|(context, _)| context.ids());
    let span = sampler.request(header, name);
    if let Some(span) = &span {
        span.record_request(head.method.as_str(), pattern);
    }
    if caller.is_none() {
        head.headers.remove(TRACEPARENT);
        head.headers.remove(TRACESTATE);
    }
    match (&span, caller) {
        (Some(span), _) => set(&mut head.headers, span.context().to_string()),
        (None, Some((trace, parent))) => set(&mut head.headers, format!("00-{trace:032x}-{parent:016x}-00")),
        (None, None) => {}
    }
    span
}

/// Records the status in the span, and tells the caller under which context its request was traced.
pub(crate) fn end<B>(span: Option<TraceSpan>, response: &mut Response<B>) {
    if let Some(span) = span {
        span.record_status(response.status().as_u16());
        set(response.headers_mut(), span.context().to_string());
    }
}

fn set(headers: &mut HeaderMap, traceparent: String) {
    if let Ok(value) = HeaderValue::try_from(traceparent) {
        headers.insert(HeaderName::from_static(TRACEPARENT), value);
    }
}
