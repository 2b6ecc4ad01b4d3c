//! Authenticates the clients of a route.

use std::borrow::Cow;
use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::AUTHORIZATION;
use hyper::http::request::Parts;
use serde_json::{Map, Value};
use synod_gateway::TokenFile;

use crate::auth::jwt::JwtIssuer;
use crate::message::error::ProxyError;

#[derive(Debug)]
pub(crate) enum Authentication {
    None,
    Token,
    Jwt(Arc<JwtIssuer>),
}

/// An authenticated client.
#[derive(Debug)]
pub(crate) struct ClientIdentity {
    pub(crate) name: String,
    claims: Map<String, Value>,
}

impl Authentication {
    /// Checks a request to `route`. It removes a token of the node's file, which may also have rights on the operator's port.
    pub(crate) fn check(
        &self,
        head: &mut Parts,
        route: &str,
        tokens: Option<&TokenFile>,
    ) -> Result<Option<ClientIdentity>, ProxyError> {
        let identity = match self {
            Self::None => return Ok(None),
            Self::Token => {
                let name = client_of_token(head, route, tokens)?;
                head.headers.remove(AUTHORIZATION);
                ClientIdentity { name, claims: Map::new() }
            }
            Self::Jwt(issuer) => {
                let claims = issuer.verify(bearer_token(head)?).map_err(invalid_token)?;
                let name = match claims.get("sub") {
                    Some(Value::String(name)) => name.clone(),
                    // A float is rounded, so two clients could get one name.
                    Some(Value::Number(number)) if !number.is_f64() => number.to_string(),
                    _ => return Err(invalid_token("it lacks a sub that is a text or a whole number")),
                };
                ClientIdentity { name, claims }
            }
        };
        let name = &identity.name;
        if name.is_empty() || name.trim_ascii() != name || name.contains(char::is_control) {
            return Err(invalid_token(
                "its client's name is empty, or has outer spaces or control characters",
            ));
        }
        Ok(Some(identity))
    }

    /// As the document writes it.
    pub(crate) fn label(&self) -> &str {
        match self {
            Self::None => "none",
            Self::Token => "token",
            Self::Jwt(issuer) => &issuer.label,
        }
    }
}

impl ClientIdentity {
    /// A string as it is, and any other value as JSON.
    pub(crate) fn claim(&self, name: &str) -> Option<Cow<'_, str>> {
        match nested(&self.claims, name)? {
            Value::Null => None,
            Value::String(text) => Some(text.into()),
            other => Some(other.to_string().into()),
        }
    }
}

/// A dot leads into an object, unless it is part of a claim's name, as in a URL.
fn nested<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    let below = |(dot, _): (usize, &str)| nested(claims.get(&name[..dot])?.as_object()?, &name[dot + 1..]);
    claims.get(name).or_else(|| name.rmatch_indices('.').find_map(below))
}

fn client_of_token(head: &Parts, route: &str, tokens: Option<&TokenFile>) -> Result<String, ProxyError> {
    let no_file = "the route needs a token, and this node has no file of them: set proxy.tokens";
    let tokens =
        tokens.ok_or_else(|| ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_token_file", no_file))?;
    let client = tokens.find(bearer_token(head)?).ok_or_else(|| invalid_token("it is not known here"))?;
    let (right, prefixes) =
        if head.method.is_safe() { ("read", &client.read) } else { ("write", &client.write) };
    // The slash keeps a right to the route `api` from covering `api-admin`.
    let key = format!("proxy/{route}/");
    if !prefixes.iter().any(|prefix| key.starts_with(prefix.as_str())) {
        let message = format_args!("the client {} lacks the right: {right} {key:?}", client.name);
        return Err(ProxyError::new(StatusCode::FORBIDDEN, "forbidden", message));
    }
    Ok(client.name.clone())
}

/// A second header is refused, because an instance could read the one that was not checked.
fn bearer_token(head: &Parts) -> Result<&str, ProxyError> {
    let mut values = head.headers.get_all(AUTHORIZATION).iter();
    let only = values.next().filter(|_| values.next().is_none());
    let parts = only.and_then(|value| value.to_str().ok()?.split_once(' '));
    let token =
        parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, token)| token.trim());
    let message = "the route needs one header `Authorization: Bearer TOKEN`";
    token.ok_or_else(|| ProxyError::new(StatusCode::UNAUTHORIZED, "no_token", message))
}

fn invalid_token(reason: &str) -> ProxyError {
    ProxyError::new(StatusCode::UNAUTHORIZED, "invalid_token", format_args!("the token is refused: {reason}"))
}
