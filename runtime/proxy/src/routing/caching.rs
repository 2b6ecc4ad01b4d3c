//! The headers that keep a shared cache from giving an answer to the wrong request.

use hyper::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, EXPIRES, HeaderMap, HeaderValue, VARY};
use synod_app::internal::private_caching;

use crate::auth::identity::Authentication;
use crate::document::route::ProxyRoute;
use crate::document::target::RouteTarget;
use crate::message::body::Body;
use crate::targets::live::EVENT_STREAM;

/// Makes an answer that needed a token private, and applies the route's `response_headers`. Those let no error and no live read be cached.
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
    let has_events = target.is_some_and(|it| it.is_live() || matches!(it, RouteTarget::LiveReads))
        && headers.get(CONTENT_TYPE).is_some_and(|it| it == EVENT_STREAM);
    route.response_headers.apply(values, headers);
    if let Some(own) = own.clone().filter(|_| has_events) {
        headers.insert(CACHE_CONTROL, own);
    }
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

/// Adds `Accept` to `Vary` if it selects the answer: events or JSON of a live route, and the page or 404 of a fallback.
pub(super) fn vary_by_accept(route: &ProxyRoute, headers: &mut HeaderMap) {
    let has_fallback =
        |target: &RouteTarget| matches!(target, RouteTarget::File(file) if file.fallback.is_some());
    if !route.targets.iter().any(|it| it.target.is_live() || has_fallback(&it.target)) {
        return;
    }
    // In one line, because nginx before 1.23 reads only the last.
    let mut names: Vec<&[u8]> = headers.get_all(VARY).iter().map(HeaderValue::as_bytes).collect();
    names.push(b"Accept");
    let line = HeaderValue::from_bytes(&names.join(&b", "[..])).expect("it joins valid values");
    headers.insert(VARY, line);
}
