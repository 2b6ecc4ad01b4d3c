//! The requests of the trial sign-in, at both ports. It asks for the secret that the start prints, and for no password.

use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, ORIGIN, SET_COOKIE};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use serde_json::{Value, json};
use synod::Node;
use synod::services::entities::Principal;

use crate::auth::identity::{check_login, check_origin, is_client_name};
use crate::auth::node_login::NodeLogin;
use crate::login::trial::{TRIAL_COOKIE, TRIAL_ISSUER};
use crate::message::error::ProxyError;

pub(crate) const SIGN_IN_BYTES_MAX: usize = 4096;
const NAME_CHARS_MAX: usize = 64;

/// `POST` signs in, `GET` tells who has, and `DELETE` signs out.
pub(crate) async fn answer(
    node: &Node,
    mut head: Parts,
    body: &[u8],
) -> Result<Response<String>, ProxyError> {
    let login = NodeLogin::of(node)?;
    let trial = login.trial(node, &head).await?;
    // A browser names the origin of each request that signs in or out.
    if let Some(cookie) = trial.verifier.cookie.as_ref().filter(|_| head.headers.contains_key(ORIGIN)) {
        check_origin(&head, cookie)?;
    }
    let cookie = |value: &str| format!("{TRIAL_COOKIE}={value}; Path=/; HttpOnly; SameSite=Lax");
    let shown = |user: Principal| json!({ "name": user.subject(), "id": user.id() }).to_string();
    let response =
        Response::builder().header(CACHE_CONTROL, "no-store").header(CONTENT_TYPE, "application/json");
    let response = match head.method {
        Method::GET | Method::HEAD => response.body(shown(check_login(node, &mut head, "").await?.principal)),
        Method::POST => {
            login.check_trial_secret(&head)?;
            let user = Principal::new(TRIAL_ISSUER, name_in(body)?);
            response.header(SET_COOKIE, cookie(&trial.token_for(user.subject()))).body(shown(user))
        }
        Method::DELETE => response
            .status(StatusCode::NO_CONTENT)
            .header(SET_COOKIE, cookie("; Max-Age=0"))
            .body(String::new()),
        _ => return Ok(ProxyError::wrong_method("DELETE, GET, HEAD, POST")),
    };
    Ok(response.expect("a token is a valid value of a header"))
}

fn name_in(body: &[u8]) -> Result<String, ProxyError> {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let Some(name) = body["name"].as_str().map(str::trim) else {
        return Err(ProxyError::bad_request("bad_value", "the body needs the JSON field name"));
    };
    if !is_client_name(name) || name.chars().count() > NAME_CHARS_MAX {
        let message = format_args!("choose a name of 1 to {NAME_CHARS_MAX} printable characters");
        return Err(ProxyError::bad_request("bad_value", message));
    }
    Ok(name.to_owned())
}
