//! The status, cause and outcome of a call that failed.

use hyper::StatusCode;
use synod::error::{AskError, Cause, Outcome};
use synod_discovery::calls::{CallCause, FailedCall};

use crate::message::error::ProxyError;

/// The error after all attempts. `of_attempt` gives that of the last one.
pub(super) fn of_call<E>(mut failed: FailedCall<E>, of_attempt: impl FnOnce(E) -> ProxyError) -> ProxyError {
    match failed.error.take().filter(|_| failed.cause == CallCause::Failed) {
        Some(error) => of_attempt(error).with_outcome(failed.outcome),
        None => of_cause(&failed),
    }
}

/// The error of a call that was refused or had no answer.
pub(super) fn of_cause<E>(failed: &FailedCall<E>) -> ProxyError {
    let FailedCall { callee, cause, outcome, retry_after, .. } = failed;
    let (status, word) = match cause {
        CallCause::Timeout => (StatusCode::GATEWAY_TIMEOUT, "timeout"),
        CallCause::BreakerOpen => (StatusCode::SERVICE_UNAVAILABLE, "breaker_open"),
        CallCause::BulkheadFull => (StatusCode::SERVICE_UNAVAILABLE, "max_concurrent"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "no_instance"),
    };
    let error = ProxyError::new(status, word, format_args!("a call to {callee} failed: {cause}"));
    error.with_outcome(*outcome).with_retry_after(*retry_after)
}

/// A message that the route names wrongly is no fault of the client, so it gets 502.
pub(super) fn of_ask(error: AskError, message: &str) -> ProxyError {
    let cause = error.cause.to_string();
    let (status, word, reason) = match (error.cause, error.outcome) {
        _ if is_bad_message(error) && error.cause != Cause::TooLarge => {
            (StatusCode::BAD_REQUEST, "bad_message", "a field is missing or has another type")
        }
        (Cause::TooLarge, Outcome::NotExecuted) => {
            (StatusCode::PAYLOAD_TOO_LARGE, "message_too_large", "it or its id is too large")
        }
        (Cause::Unsupported, _) => {
            (StatusCode::BAD_GATEWAY, "unknown_message", "the target does not have it")
        }
        (Cause::Denied, _) => {
            (StatusCode::BAD_GATEWAY, "denied", "the target lacks it, or is not open to the gateway")
        }
        (Cause::Panicked, _) => (StatusCode::BAD_GATEWAY, "panicked", "its handler panicked"),
        (Cause::Timeout, _) => (StatusCode::GATEWAY_TIMEOUT, "timeout", "no answer came in time"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "unavailable", cause.as_str()),
    };
    ProxyError::new(status, word, format_args!("the message {message} failed: {reason}"))
        .with_outcome(error.outcome)
}

/// Whether the client's input is at fault, which says nothing about the target.
pub(super) fn is_bad_message(error: AskError) -> bool {
    error.outcome == Outcome::NotExecuted
        && matches!(error.cause, Cause::Decode | Cause::Encode | Cause::TooLarge)
}
