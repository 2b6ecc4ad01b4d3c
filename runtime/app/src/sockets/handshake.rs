//! Checks the request that opens a WebSocket, and computes the key of its answer (RFC 6455, section 4.2).

use actix_web::error::InternalError;
use actix_web::http::header::{CONNECTION, HeaderName, HeaderValue, SEC_WEBSOCKET_VERSION, UPGRADE};
use actix_web::http::{Method, StatusCode, Version};
use actix_web::{Error, HttpMessage, HttpRequest, ResponseError};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::http::HttpError;
use crate::methods::HeadAsGet;
use crate::origin::is_allowed_origin;

const VERSION: &str = "13";
const KEY_BYTES: usize = 16;
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// `origins` are those of other sites whose pages may connect.
pub(crate) fn check_origin(request: &HttpRequest, origins: &[String]) -> Result<(), Error> {
    let header = |name: &str| request.headers().get(name).map(HeaderValue::as_bytes);
    let scheme = if request.app_config().secure() { "https" } else { "http" };
    // Browsers apply no CORS to WebSockets, and always send `Origin`. Other clients have no user's cookies or network to lend.
    if is_allowed_origin(scheme, &header, origins) == Some(false) {
        let message = "a page of another origin may not open this socket: add it by `SocketConfig::allow_origin`, \
                       or let the proxy pass the header Host on";
        return Err(HttpError::new(StatusCode::FORBIDDEN, message).into());
    }
    Ok(())
}

/// The value of `Sec-WebSocket-Accept`, if the request is a valid upgrade.
pub(crate) fn accept_key(request: &HttpRequest) -> Result<String, Error> {
    let header = |name: &str| request.headers().get(name).map(HeaderValue::as_bytes);
    if !is_upgrade(request) || header("sec-websocket-version") != Some(VERSION.as_bytes()) {
        return Err(upgrade_required());
    }
    let key = header("sec-websocket-key").unwrap_or_default();
    if !STANDARD.decode(key).is_ok_and(|nonce| nonce.len() == KEY_BYTES) {
        return Err(HttpError::bad_request("Sec-WebSocket-Key has to be 16 bytes in Base64").into());
    }
    Ok(STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &[key, KEY_SUFFIX].concat())))
}

fn is_upgrade(request: &HttpRequest) -> bool {
    let values = |name: HeaderName| request.headers().get_all(name).filter_map(|it| it.to_str().ok());
    let is_get = request.method() == Method::GET && !request.extensions().contains::<HeadAsGet>();
    // The server passes the connection's bytes on only if the header has no other protocol.
    let is_websocket = values(UPGRADE).any(|it| it.trim().eq_ignore_ascii_case("websocket"));
    let mut options = values(CONNECTION).flat_map(|it| it.split(','));
    is_get
        && is_websocket
        && request.version() == Version::HTTP_11
        && options.any(|it| it.trim().eq_ignore_ascii_case("upgrade"))
}

fn upgrade_required() -> Error {
    let message = "this route is a WebSocket: open it with a client of version 13 over HTTP/1.1, \
                   and let proxies pass the headers Upgrade and Connection on";
    let error = HttpError::new(StatusCode::UPGRADE_REQUIRED, message);
    let mut response = error.error_response();
    response.headers_mut().insert(UPGRADE, HeaderValue::from_static("websocket"));
    response.headers_mut().insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(VERSION));
    InternalError::from_response(error, response).into()
}
