//! The answer that the gateway itself gives to a request that fails.

use std::fmt;
use std::time::Duration;

use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{Response, StatusCode};
use serde_json::json;
use synod::error::{Outcome, outcome_text};

/// A request that failed. Its body is `{"error": "…", "cause": "…", "outcome": "not_executed"}`, or `"unknown"` if it may have had an effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct ProxyError {
    /// The status of the answer. A 4xx is the client's fault, and says nothing about the instance.
    pub status: StatusCode,
    /// A fixed word for programs, logs and labels, such as `connect_failed`.
    pub cause: &'static str,
    /// One sentence for people.
    pub message: String,
    /// Whether the request may have had an effect.
    pub outcome: Outcome,
    /// The value of `Retry-After`.
    pub retry_after: Option<Duration>,
    /// The part of the message that was refused, such as `items[2].count`.
    pub field: Option<Box<str>>,
}

impl ProxyError {
    /// A request that had no effect.
    pub fn new(status: StatusCode, cause: &'static str, message: impl fmt::Display) -> Self {
        Self {
            status,
            cause,
            message: message.to_string(),
            outcome: Outcome::NotExecuted,
            retry_after: None,
            field: None,
        }
    }

    /// Status 400: the request is refused, and had no effect.
    pub fn bad_request(cause: &'static str, message: impl fmt::Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, cause, message)
    }

    /// The answer 405 of a target that takes only these methods.
    pub(crate) fn wrong_method<B: From<String>>(allowed: &'static str) -> Response<B> {
        let message = format_args!("this path takes only {allowed}");
        let mut response = Self::new(StatusCode::METHOD_NOT_ALLOWED, "no_route", message).into_response();
        response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
        response
    }

    /// The same error with this outcome.
    #[must_use]
    pub fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }

    /// The same error with a `Retry-After`, which is rounded up to seconds.
    #[must_use]
    pub fn with_retry_after(self, retry_after: Option<Duration>) -> Self {
        Self { retry_after, ..self }
    }

    /// The JSON body.
    #[must_use]
    pub fn json(&self) -> String {
        let mut body =
            json!({ "error": self.message, "cause": self.cause, "outcome": outcome_text(self.outcome) });
        if let Some(field) = self.field.as_deref() {
            body["field"] = field.into();
        }
        body.to_string()
    }

    /// The answer to the client.
    #[must_use]
    pub fn into_response<B: From<String>>(self) -> Response<B> {
        let mut response = Response::new(B::from(self.json()));
        *response.status_mut() = self.status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if matches!(self.status.as_u16(), 401 | 403 | 429) {
            // A call of gRPC needs the reason in a header.
            response.extensions_mut().insert(self.clone());
        }
        if let Some(wait) = self.retry_after {
            let seconds = wait.as_secs().saturating_add(u64::from(wait.subsec_nanos() > 0));
            response.headers_mut().insert(RETRY_AFTER, seconds.max(1).into());
        }
        response
    }
}
