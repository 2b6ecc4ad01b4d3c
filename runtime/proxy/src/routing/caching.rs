//! The `Cache-Control` of answers that a shared cache must not keep.

use hyper::Response;
use hyper::header::{CACHE_CONTROL, EXPIRES, HeaderValue};

use crate::auth::identity::Authentication;
use crate::document::route::ProxyRoute;
use crate::document::target::RouteTarget;
use crate::message::body::Body;

const PRIVATE: HeaderValue = HeaderValue::from_static("private, no-store");

/// Makes an answer that needed a token private, and applies the route's `response_headers`. Those let no error be cached.
pub(super) fn set_headers(
    route: &ProxyRoute,
    target: Option<usize>,
    values: Option<Vec<HeaderValue>>,
    response: &mut Response<Body>,
) {
    let target = target.map(|position| &route.targets[position].target);
    let has_failed = response.status().as_u16() >= 400 && !matches!(target, Some(RouteTarget::Answer(_)));
    let headers = response.headers_mut();
    if !matches!(route.authentication, Authentication::None)
        || matches!(target, Some(RouteTarget::LiveReads | RouteTarget::SignIn))
    {
        let is_forwarded = matches!(target, Some(RouteTarget::Http(_)));
        let private = match headers.get(CACHE_CONTROL).map(|it| it.to_str().unwrap_or_default()) {
            None => (!headers.contains_key(EXPIRES)).then_some(PRIVATE),
            Some(own) if is_forwarded || own.contains("private") || own.contains("no-store") => None,
            Some(own) => format!("private, {own}").parse().ok(),
        };
        if let Some(private) = private {
            headers.insert(CACHE_CONTROL, private);
        }
    }
    let before = has_failed.then(|| headers.get(CACHE_CONTROL).cloned());
    route.response_headers.apply(values, headers);
    if before.is_some_and(|it| it.as_ref() != headers.get(CACHE_CONTROL)) {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
}
