//! Keeps the outcome of a repeated write true. An instance that answers `not_executed` knows only its own attempt.

use hyper::Response;
use hyper::body::Body as _;
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use serde_json::Value;
use synod::error::{Outcome, outcome_text};

use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::upstream::outbound::Outbound;

/// Maximum size of an error whose outcome is read.
const ERROR_BYTES_MAX: usize = 16 << 10;

/// Whether the request is a write that may be repeated, and its answer may be an error with an outcome.
pub(super) fn needs_check(response: &Response<Body>, request: &Outbound) -> bool {
    (response.status().is_client_error() || response.status().is_server_error())
        && request.is_repeatable
        && !request.head().method.is_safe()
        && response
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|it| it.as_bytes().starts_with(b"application/json"))
}

/// Checks an instance's error. `earlier` is the outcome of all attempts before this one.
pub(super) async fn with_true_outcome(
    mut response: Response<Body>,
    request: &Outbound,
    earlier: Outcome,
) -> Result<Response<Body>, ProxyError> {
    if !is_readable(&response) {
        return Ok(match earlier {
            Outcome::NotExecuted => response,
            Outcome::Unknown => {
                let message =
                    "the instance has answered with an error, and an earlier attempt may have been executed";
                ProxyError::new(response.status(), "repeated", message).with_outcome(earlier).into_response()
            }
        });
    }
    let bytes = response.body_mut().read_all(ERROR_BYTES_MAX).await;
    let bytes = bytes.map_err(|error| error.with_outcome(Outcome::Unknown))?;
    let mut error: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    if error["outcome"] != outcome_text(Outcome::NotExecuted) {
        return Ok(response);
    }
    request.outcome.set(earlier);
    if earlier == Outcome::Unknown {
        error["outcome"] = outcome_text(Outcome::Unknown).into();
        let text = error.to_string();
        response.headers_mut().insert(CONTENT_LENGTH, text.len().into());
        *response.body_mut() = Body::full(text);
    }
    Ok(response)
}

fn is_readable(response: &Response<Body>) -> bool {
    !response.headers().contains_key(CONTENT_ENCODING)
        && response.body().size_hint().exact().is_some_and(|size| size <= ERROR_BYTES_MAX as u64)
}
