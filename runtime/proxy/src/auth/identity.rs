//! Authenticates the clients of a route.

use std::sync::Arc;
use std::time::Duration;

use hyper::header::{AUTHORIZATION, COOKIE, HeaderValue, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use synod::Node;
use synod::error::Outcome;
use synod::services::entities::Principal;
use synod_http::internal::{TOKEN_PREFIX, TokenFile, is_other_scheme};
use tokio::time::{sleep, timeout};

use crate::auth::node_login::NodeLogin;
use crate::login::claims::Claims;
use crate::login::cookie::{BrowserRequest, TokenCookie, cookie_values};
use crate::login::jwt::{JwtIssuer, JwtRefusal};
use crate::login::jwt_keys::KeyHash;
use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;
use crate::message::scheme::Scheme;

/// How often a stream looks whether its token is still in the file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The issuer of the clients of a token file.
const FILE_ISSUER: &str = "synod:token";

#[derive(Debug)]
pub(crate) enum Authentication {
    None,
    Token,
    Jwt(Arc<JwtIssuer>),
    /// What the node's section `[login]` says.
    Login,
}

/// An authenticated client.
pub(crate) struct ClientIdentity {
    /// The value of `{client}`.
    pub(crate) name: String,
    pub(crate) principal: Principal,
    pub(crate) claims: Claims,
    source: TokenSource,
}

enum TokenSource {
    File { token: String, tokens: TokenFile },
    Issuer(Arc<JwtIssuer>, KeyHash),
}

impl Authentication {
    /// Checks a request to `route`.
    pub(crate) async fn check(
        &self,
        node: &Node,
        head: &mut Parts,
        route: &str,
        tokens: Option<&TokenFile>,
    ) -> Result<Option<ClientIdentity>, ProxyError> {
        if matches!(self, Self::Token | Self::Jwt(_)) {
            remove_other_schemes(head);
        }
        match self {
            Self::None => Ok(None),
            Self::Token => check_file_token(tokens.ok_or_else(no_token_file)?, head, route).map(Some),
            Self::Jwt(issuer) => check_jwt(issuer, head).await.map(Some),
            Self::Login => check_login(node, head, route).await.map(Some),
        }
    }

    /// The cookie that may carry the token, if the document names it.
    pub(crate) fn cookie(&self) -> Option<&TokenCookie> {
        match self {
            Self::None | Self::Token | Self::Login => None,
            Self::Jwt(issuer) => issuer.cookie.as_ref(),
        }
    }

    /// As the document writes it.
    pub(crate) fn label(&self) -> &str {
        match self {
            Self::None => "none",
            Self::Token => "token",
            Self::Login => "login",
            Self::Jwt(issuer) => &issuer.label,
        }
    }
}

impl ClientIdentity {
    /// The file that lists all clients of its issuer.
    pub(crate) const fn token_file(&self) -> Option<&TokenFile> {
        if let TokenSource::File { tokens, .. } = &self.source { Some(tokens) } else { None }
    }

    /// Only a token of the file can lack this right.
    pub(crate) fn may_write(&self, route: &str) -> bool {
        let TokenSource::File { token, tokens } = &self.source else { return true };
        client_of_token(token, &Method::POST, route, tokens).is_ok()
    }

    /// The moment at which a JWT expires or its key is withdrawn, or a token of the file loses its right to this request.
    pub(crate) fn end(&self, method: &Method, route: &str) -> Cutoff {
        match &self.source {
            TokenSource::File { token, tokens } => {
                let (token, tokens) = (token.clone(), tokens.clone());
                let (method, route) = (method.clone(), route.to_owned());
                let principal = self.principal.clone();
                Cutoff::new(async move {
                    loop {
                        let error = match client_of_token(&token, &method, &route, &tokens) {
                            Ok(name) if name == principal.subject() => {
                                sleep(POLL_INTERVAL).await;
                                continue;
                            }
                            Ok(_) => invalid_token("it now belongs to another client"),
                            Err(error) => error,
                        };
                        return error.with_outcome(Outcome::Unknown);
                    }
                })
            }
            TokenSource::Issuer(issuer, key) => {
                let (left, issuer, key) = (issuer.time_left(&self.claims), issuer.clone(), *key);
                let end = timeout(left, async move { issuer.withdrawn(key).await });
                Cutoff::new(async move {
                    // Even a timer of zero waits for the next tick, and a stream that begins late would send data until then.
                    let is_withdrawn = !left.is_zero() && end.await.is_ok();
                    let reason =
                        if is_withdrawn { "its issuer has withdrawn its key" } else { "it has expired" };
                    invalid_token(reason).with_outcome(Outcome::Unknown)
                })
            }
        }
    }

    fn new(name: String, claims: Claims, source: TokenSource) -> Result<Self, ProxyError> {
        if !is_client_name(&name) {
            return Err(invalid_token(
                "its client's name is empty, or has outer spaces or control characters",
            ));
        }
        let issuer = match &source {
            TokenSource::File { .. } => FILE_ISSUER,
            TokenSource::Issuer(verifier, _) => &verifier.issuer,
        };
        Ok(Self { principal: Principal::new(issuer, &name), name, claims, source })
    }
}

/// The answer to a request that failed, with a challenge if its token did.
pub(crate) fn error_response<B: From<String>>(error: ProxyError) -> Response<B> {
    let challenge = match error.cause {
        "no_token" => Some("Bearer"),
        "invalid_token" => Some("Bearer error=\"invalid_token\""),
        "insufficient_scope" => Some("Bearer error=\"insufficient_scope\""),
        _ => None,
    };
    let mut response: Response<B> = error.into_response();
    response.headers_mut().extend(challenge.map(|it| (WWW_AUTHENTICATE, HeaderValue::from_static(it))));
    response
}

/// Checks a request by the node's section `[login]`. Its issuers may give out the same names, so the client's name is its id.
pub(super) async fn check_login(
    node: &Node,
    head: &mut Parts,
    route: &str,
) -> Result<ClientIdentity, ProxyError> {
    let login = NodeLogin::of(node)?;
    remove_other_schemes(head);
    let is_of_file =
        login.issuer.is_none() || bearer_token(head).is_ok_and(|it| it.starts_with(TOKEN_PREFIX));
    let identity = match (login.tokens.as_ref().filter(|_| is_of_file), &login.issuer) {
        (Some(tokens), issuer) => {
            if let Some(cookie) = issuer.as_ref().and_then(|it| it.cookie.as_ref()) {
                remove_unchecked(head, &cookie.name, "");
            }
            check_file_token(tokens, head, route)?
        }
        (None, Some(issuer)) => check_jwt(issuer, head).await?,
        (None, None) => check_jwt(&login.trial(node, head).await?.verifier, head).await?,
    };
    Ok(ClientIdentity { name: identity.principal.id(), ..identity })
}

pub(super) fn is_client_name(name: &str) -> bool {
    !name.is_empty() && name.trim_ascii() == name && !name.contains(char::is_control)
}

/// It removes the token, which may also have rights on the operator's port.
fn check_file_token(tokens: &TokenFile, head: &mut Parts, route: &str) -> Result<ClientIdentity, ProxyError> {
    let token = bearer_token(head)?.to_owned();
    let name = client_of_token(&token, &head.method, route, tokens)?;
    head.headers.remove(AUTHORIZATION);
    ClientIdentity::new(name, Claims::default(), TokenSource::File { token, tokens: tokens.clone() })
}

async fn check_jwt(issuer: &Arc<JwtIssuer>, head: &mut Parts) -> Result<ClientIdentity, ProxyError> {
    let token = match issuer.cookie.as_ref().filter(|_| !head.headers.contains_key(AUTHORIZATION)) {
        Some(cookie) => cookie_token(head, cookie)?,
        None => bearer_token(head)?,
    };
    let (claims, key) = issuer.verify(token).await.map_err(refused_jwt)?;
    if let Some(cookie) = issuer.cookie.as_ref().filter(|_| head.headers.contains_key(AUTHORIZATION)) {
        let token = token.to_owned();
        remove_unchecked(head, &cookie.name, &token);
    }
    let name =
        claims.subject().ok_or_else(|| invalid_token("it lacks a sub that is a text or a whole number"))?;
    ClientIdentity::new(name.into_owned(), claims, TokenSource::Issuer(issuer.clone(), key))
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

/// Behind a proxy's password prompt, a browser sends `Authorization: Basic` beside the cookie. An instance must not trust it either.
fn remove_other_schemes(head: &mut Parts) {
    let values = || head.headers.get_all(AUTHORIZATION).iter();
    if !values().any(|value| is_other_scheme(value.as_bytes())) {
        return;
    }
    let kept: Vec<HeaderValue> = values().filter(|it| !is_other_scheme(it.as_bytes())).cloned().collect();
    head.headers.remove(AUTHORIZATION);
    for value in kept {
        head.headers.append(AUTHORIZATION, value);
    }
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
    check_origin(head, cookie)?;
    Ok(str::from_utf8(token).unwrap_or_default())
}

pub(super) fn check_origin(head: &Parts, cookie: &TokenCookie) -> Result<(), ProxyError> {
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
    Ok(())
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
