//! The content type and the status of gRPC over HTTP/2. The gateway reads no message.

use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::message::error::ProxyError;

const STATUS: HeaderName = HeaderName::from_static("grpc-status");
const MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// The causes of a response that its instance has reset, with CANCEL or with another code.
pub(crate) const CANCELLED: &str = "stream_cancelled";
pub(crate) const RESET: &str = "stream_reset";

/// False for gRPC-Web, which has its status in the body.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let rest = headers.get(CONTENT_TYPE).and_then(|it| it.as_bytes().strip_prefix(b"application/grpc"));
    matches!(rest, Some([] | [b'+' | b';', ..]))
}

pub(crate) fn is_error(headers: &HeaderMap) -> bool {
    headers.get(STATUS).is_some_and(|status| status != "0")
}

/// UNKNOWN, UNIMPLEMENTED, INTERNAL, UNAVAILABLE or DATA_LOSS.
pub(crate) fn is_server_error(headers: &HeaderMap) -> bool {
    headers
        .get(STATUS)
        .is_some_and(|status| matches!(status.as_bytes(), b"2" | b"12" | b"13" | b"14" | b"15"))
}

/// The end of a response that broke off with this failure: CANCELLED, INTERNAL, UNAUTHENTICATED, PERMISSION_DENIED or UNAVAILABLE.
pub(crate) fn trailers(failure: &ProxyError) -> HeaderMap {
    let (status, message) = match failure.cause {
        CANCELLED => (1, "the instance cancelled the stream"),
        RESET => (13, "the instance reset the stream"),
        _ if failure.status == 401 => (16, "the token has ended"),
        _ if failure.status == 403 => (7, "the call is no longer allowed"),
        _ => (14, "the connection to the instance was lost"),
    };
    HeaderMap::from_iter([(STATUS, status.into()), (MESSAGE, HeaderValue::from_static(message))])
}

/// Turns the gateway's own 401, 403 or 429 into the status that a client would derive from it, with its reason.
pub(crate) fn explain_refusal<B: Default>(response: &mut Response<B>) {
    let Some(refusal) = response.extensions_mut().remove::<ProxyError>() else { return };
    (*response.status_mut(), *response.body_mut()) = (StatusCode::OK, B::default());
    let (headers, reason) = (response.headers_mut(), utf8_percent_encode(&refusal.message, ESCAPED));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.extend(trailers(&refusal));
    headers.insert(MESSAGE, reason.to_string().parse().expect("it is printable ASCII"));
}
