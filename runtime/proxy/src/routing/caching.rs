//! The `Cache-Control` of answers that a shared cache must not keep.

use hyper::Response;
use hyper::header::{CACHE_CONTROL, EXPIRES, HeaderValue};
use synod_app::http::private_caching;

use crate::auth::identity::Authentication;
use crate::document::route::ProxyRoute;
use crate::document::target::RouteTarget;
use crate::message::body::Body;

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
    let own = headers.get(CACHE_CONTROL).cloned();
    route.response_headers.apply(values, headers);
    let is_of_route = own.as_ref() != headers.get(CACHE_CONTROL);
    let is_of_instance = !is_of_route
        && matches!(target, Some(RouteTarget::Http(_)))
        && (own.is_some() || headers.contains_key(EXPIRES));
    let needs_token = !matches!(route.authentication, Authentication::None)
        || matches!(target, Some(RouteTarget::LiveReads | RouteTarget::SignIn));
    if has_failed && is_of_route {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    } else if needs_token
        && !is_of_instance
        && let Some(private) = private_caching(headers.get(CACHE_CONTROL).and_then(|it| it.to_str().ok()))
    {
        headers.insert(CACHE_CONTROL, private.parse().expect("it is visible ASCII"));
    }
}
