//! `/entities/{kind}/{id}/{message}`: messages to entities, in JSON.
//!
//! JSON becomes a named map of MessagePack and back, so the gateway need not know the messages.

use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use bytes::BytesMut;
use serde_json::Value;
use synod::error::{AskError, Cause};
use synod::wire::{Form, decode, encode};

use crate::fault::Fault;
use crate::request::body;
use crate::request::key;
use crate::request::query::{Query, refuse_idempotency_key};
use crate::routes::pools::for_call;
use crate::state::gateway_state::GatewayState;

/// The beginning of each path.
const PREFIX: &str = "/entities/";

/// `POST /entities/{kind}/{id}/{message}`
pub(crate) async fn post(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let (kind, id, message) = parts(request.uri().path())?;
    let entities = for_call(&state, &kind).await?;
    refuse_idempotency_key(&request)?;
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let body = body::read(&request, payload, state.config.body_limit, deadline).await?;
    // A message without fields needs no body.
    let value: Value = if body.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(&body) }
        .map_err(|error| Fault::Malformed(format!("the body is no JSON: {error}")))?;
    let mut encoded = BytesMut::new();
    encode(&value, Form::Named, &mut encoded)
        .map_err(|error| Fault::Malformed(format!("the body is no message: {error}")))?;
    let answer = entities.call(&kind, &id, &message, encoded.freeze(), deadline.left()).await;
    let answer = decode::<Value>(&answer.map_err(Fault::Entity)?, usize::MAX);
    // What has bytes in it is no JSON.
    let answer = answer.map_err(|_| Fault::Entity(AskError::unknown(Cause::Encode)))?;
    Ok(HttpResponse::Ok().json(answer))
}

/// The key of the first map whose rights cover an entity.
pub(crate) fn right_key(request: &HttpRequest) -> Result<String, Fault> {
    let (kind, id, _) = parts(request.uri().path())?;
    Ok(format!("entities/{kind}/{id}"))
}

/// Kind, id and message. The id may contain slashes.
fn parts(path: &str) -> Result<(String, String, String), Fault> {
    let rest = path.strip_prefix(PREFIX).unwrap_or_default();
    let parts = rest.split_once('/').and_then(|(kind, rest)| Some((kind, rest.rsplit_once('/')?)));
    let Some((kind, (id, message))) = parts else {
        let usage = "write /entities/KIND/ID/MESSAGE, such as /entities/cart/user-42/carts.Add";
        return Err(Fault::Malformed(usage.to_owned()));
    };
    let text = |part| key::text(part).map_err(|reason| Fault::Malformed(format!("bad path: {reason}")));
    Ok((text(kind)?, text(id)?, text(message)?))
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
