//! Authenticates the clients of a route.

use std::sync::Arc;
use std::time::Duration;

use hyper::header::{AUTHORIZATION, COOKIE, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use synod::error::Outcome;
use synod_gateway::TokenFile;
use tokio::time::sleep;

use crate::login::claims::Claims;
use crate::login::cookie::{BrowserRequest, TokenCookie, cookie_values};
use crate::login::jwt::{JwtIssuer, JwtRefusal};
use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;
use crate::message::scheme::Scheme;

/// How often a stream looks whether its token is still in the file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) enum Authentication {
    None,
    Token,
    Jwt(Arc<JwtIssuer>),
}

/// An authenticated client.
pub(crate) struct ClientIdentity {
    pub(crate) name: String,
    pub(crate) claims: Claims,
    /// Empty for a JWT.
    file_token: String,
}

impl Authentication {
    /// Checks a request to `route`. It removes a token of the node's file, which may also have rights on the operator's port.
    pub(crate) async fn check(
        &self,
        head: &mut Parts,
        route: &str,
        tokens: Option<&TokenFile>,
    ) -> Result<Option<ClientIdentity>, ProxyError> {
        let identity = match self {
            Self::None => return Ok(None),
            Self::Token => {
                let tokens = tokens.ok_or_else(no_token_file)?;
                let file_token = bearer_token(head)?.to_owned();
                let name = client_of_token(&file_token, &head.method, route, tokens)?;
                head.headers.remove(AUTHORIZATION);
                ClientIdentity { name, claims: Claims::default(), file_token }
            }
            Self::Jwt(issuer) => {
                let token = match issuer.cookie.as_ref().filter(|_| !head.headers.contains_key(AUTHORIZATION))
                {
                    Some(cookie) => cookie_token(head, cookie)?,
                    None => bearer_token(head)?,
                };
                let claims = issuer.verify(token).await.map_err(refused_jwt)?;
                if let Some(cookie) =
                    issuer.cookie.as_ref().filter(|_| head.headers.contains_key(AUTHORIZATION))
                {
                    let token = token.to_owned();
                    remove_unchecked(head, &cookie.name, &token);
                }
                let name = claims
                    .subject()
                    .ok_or_else(|| invalid_token("it lacks a sub that is a text or a whole number"))?;
                ClientIdentity { name: name.into_owned(), claims, file_token: String::new() }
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

    /// The moment at which a JWT expires, or a token of the file loses its right to this request.
    pub(crate) fn end_of(
        &self,
        identity: &ClientIdentity,
        method: &Method,
        route: &str,
        tokens: Option<&TokenFile>,
    ) -> Option<Cutoff> {
        Some(match self {
            Self::None => return None,
            Self::Token => {
                let (token, tokens) = (identity.file_token.clone(), tokens?.clone());
                let (method, route) = (method.clone(), route.to_owned());
                Cutoff::new(async move {
                    loop {
                        sleep(POLL_INTERVAL).await;
                        if let Err(error) = client_of_token(&token, &method, &route, &tokens) {
                            return error.with_outcome(Outcome::Unknown);
                        }
                    }
                })
            }
            Self::Jwt(issuer) => {
                let expiry = sleep(issuer.time_left(&identity.claims));
                Cutoff::new(async {
                    expiry.await;
                    invalid_token("it has expired").with_outcome(Outcome::Unknown)
                })
            }
        })
    }

    /// The cookie that may carry the token.
    pub(crate) fn cookie(&self) -> Option<&TokenCookie> {
        match self {
            Self::None | Self::Token => None,
            Self::Jwt(issuer) => issuer.cookie.as_ref(),
        }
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

fn client_of_token(
    token: &str,
    method: &Method,
    route: &str,
    tokens: &TokenFile,
) -> Result<String, ProxyError> {
    let client = tokens.find(token).ok_or_else(|| invalid_token("it is not known here"))?;
    let (right, prefixes) = if method.is_safe() { ("read", &client.read) } else { ("write", &client.write) };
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

/// A second cookie is refused too. A neighbouring domain can set one.
fn cookie_token<'a>(head: &'a Parts, cookie: &TokenCookie) -> Result<&'a str, ProxyError> {
    let name = &cookie.name;
    let mut values =
        head.headers.get_all(COOKIE).iter().flat_map(|line| cookie_values(line.as_bytes(), name));
    let Some(token) = values.next().filter(|_| values.next().is_none()) else {
        let message =
            format_args!("the route needs one cookie `{name}`, or a header `Authorization: Bearer TOKEN`");
        return Err(ProxyError::new(StatusCode::UNAUTHORIZED, "no_token", message));
    };
    let request = BrowserRequest {
        scheme: Scheme::of(&head.headers).as_str(),
        is_safe: head.method.is_safe(),
        header: &|name| head.headers.get(name).map(HeaderValue::as_bytes),
    };
    if !cookie.allows(&request) {
        let message =
            "a token in a cookie needs a request whose Origin is this site, or one in cookie_origins";
        return Err(ProxyError::new(StatusCode::FORBIDDEN, "origin_refused", message));
    }
    Ok(str::from_utf8(token).unwrap_or_default())
}

/// Removes the cookies with this name that do not hold `token`, because an instance may trust them.
fn remove_unchecked(head: &mut Parts, name: &str, token: &str) {
    let pairs =
        head.headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let kept = pairs.filter(|pair| cookie_values(pair, name).all(|value| value == token.as_bytes()));
    let line = kept.map(<[u8]>::trim_ascii).collect::<Vec<_>>().join(&b"; "[..]);
    head.headers.remove(COOKIE);
    head.headers
        .extend(HeaderValue::from_bytes(&line).ok().filter(|it| !it.is_empty()).map(|it| (COOKIE, it)));
}

fn refused_jwt(refusal: JwtRefusal) -> ProxyError {
    match refusal {
        JwtRefusal::Invalid(reason) => invalid_token(reason),
        JwtRefusal::NoKeys => {
            let message = "this node cannot fetch the keys of the token's issuer: see `synod status`";
            ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_keys", message)
        }
    }
}

fn no_token_file() -> ProxyError {
    let message = "the route needs a token, and this node has no file of them: set proxy.tokens";
    ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_token_file", message)
}

fn invalid_token(reason: &str) -> ProxyError {
    ProxyError::new(StatusCode::UNAUTHORIZED, "invalid_token", format_args!("the token is refused: {reason}"))
}
