//! The status, cause and outcome of a call that failed.

use hyper::StatusCode;
use synod::Node;
use synod::error::{AskError, Cause, Outcome};
use synod::internal::actors::actor::CallRefusal;
use synod::services::entities::NodeEntities;
use synod_discovery::calls::{CallCause, FailedCall};
use tokio::time::{Instant, timeout_at};

use crate::document::route::ProxyRoute;
use crate::document::target::EntityTarget;
use crate::document::template::Variables;
use crate::message::error::ProxyError;

const UNEXPLAINED: &str = "a field is missing or has another type";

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
        (Cause::Encode, Outcome::NotExecuted) => (
            StatusCode::BAD_REQUEST,
            "bad_message",
            "a value is nested too deeply to be stored, or does not read back",
        ),
        _ if is_bad_message(error) && error.cause != Cause::TooLarge => {
            (StatusCode::BAD_REQUEST, "bad_message", UNEXPLAINED)
        }
        (Cause::TooLarge, Outcome::NotExecuted) => (
            StatusCode::PAYLOAD_TOO_LARGE,
            "message_too_large",
            "it exceeds the maximum size of a message, or a limit of its host",
        ),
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

/// A refusal that the host has explained. A route whose safe method writes is no fault of the client.
pub(super) fn of_refusal(
    refusal: CallRefusal,
    message: &str,
    route: &ProxyRoute,
    variables: Variables<'_>,
) -> ProxyError {
    let ProxyError { status, cause, .. } = of_ask(refusal.error(), message);
    let (status, cause) = match refusal.error().cause {
        Cause::Denied if route.is_reader(variables) => (StatusCode::FORBIDDEN, "forbidden"),
        Cause::Denied => (StatusCode::BAD_GATEWAY, "not_read_only"),
        Cause::Unsupported if refusal.field.is_some() => (status, "bad_route"),
        _ => (status, cause),
    };
    let error =
        ProxyError::new(status, cause, format_args!("the message {message} failed: {}", refusal.reason));
    ProxyError { field: refusal.field.map(Into::into), ..error }
}

/// Names the field in the error of a message that a host of release 20efa77 could not read. Other errors stay as they are.
pub(crate) async fn with_field(
    error: ProxyError,
    node: &Node,
    target: &EntityTarget,
    body: &[u8],
    until: Instant,
) -> ProxyError {
    let id = &target.message.id;
    if !error.message.ends_with(UNEXPLAINED) || target.signal().is_some() {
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
