//! The span of an HTTP request, and the header `traceparent` of request and response.

use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{HeaderName, HeaderValue};
use synod::Node;
use synod::internal::telemetry::TraceSpan;

const TRACEPARENT: &str = "traceparent";
/// The longest standard method. A client can send any word.
const METHOD_BYTES_MAX: usize = 7;

/// The span of a request, if the node exports traces and samples this one. Its name has the route, and not the path.
#[must_use]
pub fn request_span(node: &Node, request: &ServiceRequest) -> Option<TraceSpan> {
    let sampler = node.system().trace_sampler()?;
    let mut headers = request.headers().get_all(TRACEPARENT);
    let header = headers.next().filter(|_| headers.next().is_none());
    let span = sampler.request(header.map(HeaderValue::as_bytes), || {
        let method = Some(request.method().as_str()).filter(|it| it.len() <= METHOD_BYTES_MAX);
        let method = method.unwrap_or("HTTP");
        request.match_pattern().map_or_else(|| method.to_owned(), |route| format!("{method} {route}"))
    })?;
    span.record_request(request.method().as_str(), request.match_pattern().as_deref());
    Some(span)
}

/// Records the status in the span, and tells the caller under which context its request was traced.
pub fn end_request_span<B>(span: Option<TraceSpan>, response: &mut ServiceResponse<B>) {
    let Some(span) = span else { return };
    span.record_status(response.status().as_u16());
    if let Ok(value) = HeaderValue::from_str(&span.context().to_string()) {
        response.headers_mut().insert(HeaderName::from_static(TRACEPARENT), value);
    }
}
