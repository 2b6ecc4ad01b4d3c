//! `/entities/{kind}/{id}/{message}`: messages to entities, in JSON.
//!
//! JSON becomes a named map of MessagePack and back, so the gateway need not know the messages.

use std::pin::pin;

use actix_web::http::StatusCode;
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse, Result};
use bytes::{Bytes, BytesMut};
use serde_json::Value;
use synod::error::{AskError, Cause, Outcome};
use synod::internal::actors::actor::{CallRefusal, CallRules};
use synod::internal::entities::GatewayAccess;
use synod::internal::wire::json::untyped::json_of;
use synod::internal::wire::normalize_json;
use synod::services::entities::{Entities, IdempotencyError};
use synod::wire::{Form, decode, encode};

use crate::auth::authenticator::key_of_client;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::Query;
use crate::request::{body, key};
use crate::routes::kind_names::{entity_key, permitted_kind, stored_message};
use crate::routes::pools::for_call;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `POST /entities/{kind}/{id}/{message}`
pub(crate) async fn post(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse> {
    let (kind, id, message) = parts(request.uri().path())?;
    let entities = for_call(&state, &kind).await?;
    let message = stored_message(&request, &kind, message);
    let kind = permitted_kind(&request, kind, &id, |key| Need::Write(key))?;
    let key = key_of_client(&request)?;
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let body = message_of(&request, payload, &state, deadline).await?;
    send(&state, &entities, GatewayAccess::Outsider, (&kind, &id, &message), key, body, deadline).await
}

/// Sends a message whose right is checked, and answers with its reply.
pub(crate) async fn send(
    state: &GatewayState,
    entities: &Entities,
    access: GatewayAccess,
    (kind, id, message): (&str, &str, &str),
    key: Option<String>,
    body: Bytes,
    deadline: Deadline,
) -> Result<HttpResponse> {
    let _ticket = state.admit("message", deadline).await?;
    let call = async {
        match key {
            Some(key) => {
                entities
                    .call_once_with(access, (kind, id), &key, message, body.clone(), deadline.left())
                    .await
            }
            None => entities
                .call_with(access, (kind, id), message, body.clone(), deadline.left())
                .await
                .map_err(IdempotencyError::Ask),
        }
    };
    let answer = match converted(message, pin!(call)).await? {
        Err(IdempotencyError::Ask(error)) => {
            return Err(explained(error, state, (kind, message), &body, deadline).await.into());
        }
        other => other.map_err(HttpError::from)?,
    };
    let answer = answer_json(&answer).ok_or(Fault::Entity(AskError::unknown(Cause::Encode)))?;
    Ok(HttpResponse::Ok().json(answer))
}

/// Lets the host convert the JSON of a call. Fails if the host names a field or a limit.
pub(crate) async fn converted<F: Future + Unpin>(message: &str, call: F) -> Result<F::Output, HttpError> {
    let (result, refusal) = CallRules::OF_HTTP_API.around(call).await;
    check_refusal(message, refusal).and(Ok(result))
}

fn check_refusal(message: &str, refusal: Option<CallRefusal>) -> Result<(), HttpError> {
    let Some(refusal) = refusal else { return Ok(()) };
    let (status, verdict) = match refusal.error().cause {
        Cause::Decode => (StatusCode::BAD_REQUEST, "cannot be decoded"),
        Cause::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "meets a limit"),
        _ => return Ok(()),
    };
    Err(HttpError::new(status, format_args!("the message {message} {verdict}: {}", refusal.reason)))
}

/// The error of a message. It names the field if the host could not read `body`.
pub(crate) async fn explained(
    error: AskError,
    state: &GatewayState,
    (kind, message): (&str, &str),
    body: &[u8],
    deadline: Deadline,
) -> Fault {
    if error == AskError::not_executed(Cause::Decode)
        && let Some(pools) = state.first.pools()
        && let Ok(Some(field)) = deadline.wait(pools.refused_field(kind, message, body)).await
    {
        return Fault::Malformed(format!("the message {message} cannot be decoded: {field}"));
    }
    Fault::Entity(error)
}

/// An encoded answer as JSON. Bytes, and keys that are no text, get the forms of [`json_of`].
pub(crate) fn answer_json(encoded: &[u8]) -> Option<Value> {
    let mut answer = json_of(encoded).ok()?;
    if let Ok(plain) = decode(encoded, usize::MAX) {
        copy_nulls(&plain, &mut answer);
    }
    Some(answer)
}

/// Released clients of this port get null for a number that is not finite, where [`json_of`] gives text.
fn copy_nulls(plain: &Value, answer: &mut Value) {
    match answer {
        Value::Array(items) => items.iter_mut().enumerate().for_each(|(at, it)| copy_nulls(&plain[at], it)),
        Value::Object(fields) => fields.iter_mut().for_each(|(name, it)| copy_nulls(&plain[name], it)),
        _ if plain.is_null() => *answer = Value::Null,
        _ => {}
    }
}

/// The key of the first map whose rights cover an entity.
pub(crate) fn right_key(request: &HttpRequest) -> Result<String, Fault> {
    let (kind, id, _) = parts(request.uri().path())?;
    Ok(entity_key(request, &kind, &id))
}

/// Reads a body of JSON, and encodes it as a message.
pub(crate) async fn message_of(
    request: &HttpRequest,
    payload: Payload,
    state: &GatewayState,
    deadline: Deadline,
) -> Result<Bytes, Fault> {
    let body = body::read(request, payload, state.config.body_limit, deadline).await?;
    // A message without fields needs no body.
    let mut value: Value = if body.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(&body) }
        .map_err(|error| Fault::Malformed(format!("the body is no JSON: {error}")))?;
    normalize_json(&mut value);
    let mut encoded = BytesMut::new();
    encode(&value, Form::Named, &mut encoded)
        .map_err(|error| Fault::Malformed(format!("the body is no message: {error}")))?;
    Ok(encoded.freeze())
}

/// The kind, the entity's id and the last segment behind `prefix`. The id may contain slashes.
pub(crate) fn parts_below(path: &str, prefix: &str, usage: &str) -> Result<(String, String, String), Fault> {
    let rest = path.strip_prefix(prefix).unwrap_or_default();
    let parts = rest.split_once('/').and_then(|(kind, rest)| Some((kind, rest.rsplit_once('/')?)));
    let (kind, (id, last)) = parts.ok_or_else(|| Fault::Malformed(usage.to_owned()))?;
    let text = |part| key::text(part).map_err(|reason| Fault::Malformed(format!("bad path: {reason}")));
    Ok((text(kind)?, text(id)?, text(last)?))
}

/// Kind, id and message.
fn parts(path: &str) -> Result<(String, String, String), Fault> {
    let usage = "write /entities/KIND/ID/MESSAGE, such as /entities/cart/user-42/carts.Add";
    parts_below(path, "/entities/", usage)
}

impl From<IdempotencyError> for HttpError {
    fn from(error: IdempotencyError) -> Self {
        match error {
            IdempotencyError::Ask(error) if matches!(error.cause, Cause::Encode | Cause::Decode) => {
                error.into()
            }
            IdempotencyError::Ask(error) => Fault::Entity(error).into(),
            IdempotencyError::Key => Self::bad_request(error),
            IdempotencyError::Conflict => Self::new(StatusCode::UNPROCESSABLE_ENTITY, error),
            IdempotencyError::OverShare => Self::new(StatusCode::TOO_MANY_REQUESTS, error),
            // The message had its effect, and a retry cannot do better.
            _ => Self::new(StatusCode::UNPROCESSABLE_ENTITY, error).with_outcome(Outcome::Unknown),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_may_contain_slashes() {
        let found = parts("/entities/cart/a/b%20c/carts.Add").unwrap();
        assert_eq!(found, ("cart".to_owned(), "a/b c".to_owned(), "carts.Add".to_owned()));
        assert!(parts("/entities/cart/carts.Add").is_err() && parts("/entities/cart/%f/x").is_err());
    }
}
