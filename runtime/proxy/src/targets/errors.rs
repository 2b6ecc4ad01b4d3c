//! The status, cause and outcome of a call that failed.

use hyper::StatusCode;
use synod::Node;
use synod::error::{AskError, Cause, Outcome};
use synod_discovery::calls::{CallCause, FailedCall};
use tokio::time::{Instant, timeout_at};

use crate::document::target::EntityTarget;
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

/// Names the field in the error of a message that its host could not read. Other errors stay as they are.
pub(crate) async fn with_field(
    error: ProxyError,
    node: &Node,
    target: &EntityTarget,
    body: &[u8],
    until: Instant,
) -> ProxyError {
    let (id, is_signal) =
        (&target.message.id, target.workflow.as_ref().is_some_and(|it| it.signal.is_some()));
    if error.cause != "bad_message" || is_signal {
        return error;
    }
    let pools = node.reach_pools();
    let Ok(Some(found)) = timeout_at(until, pools.refused_field(&target.kind, id, body)).await else {
        return error;
    };
    let message = format!("the message {id} failed: {found}");
    ProxyError { message, field: (!found.path.is_empty()).then(|| found.path.into()), ..error }
}

/// Whether the client's input is at fault, which says nothing about the target.
pub(super) fn is_bad_message(error: AskError) -> bool {
    error.outcome == Outcome::NotExecuted
        && matches!(error.cause, Cause::Decode | Cause::Encode | Cause::TooLarge)
}
