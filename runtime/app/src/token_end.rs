//! The end of a request's token, which the check of tokens passes to streams.

use actix_web::HttpMessage;
use actix_web::dev::ServiceResponse;
use actix_web::http::header::{CACHE_CONTROL, HeaderValue};
use futures_util::future::{LocalBoxFuture, Shared};

/// An extension of a request. It completes when the request's verified token ends.
#[derive(Clone)]
pub struct TokenEnd(pub Shared<LocalBoxFuture<'static, ()>>);

/// Keeps an answer that needed a token out of caches, unless its handler has decided otherwise.
pub(crate) fn keep_private(answer: &mut ServiceResponse) {
    let needs_token = answer.request().extensions().contains::<TokenEnd>();
    let headers = answer.headers_mut();
    if needs_token
        && let Some(private) = private_caching(headers.get(CACHE_CONTROL).and_then(|it| it.to_str().ok()))
    {
        headers.insert(CACHE_CONTROL, HeaderValue::from_str(&private).expect("it is visible ASCII"));
    }
}

/// The `Cache-Control` of such an answer. `None` if its own one says what shared caches may do.
#[doc(hidden)]
#[must_use]
pub fn private_caching(own: Option<&str>) -> Option<String> {
    let decides = |own: &str| ["private", "public", "no-store", "s-maxage"].iter().any(|it| own.contains(it));
    (!own.is_some_and(decides)).then(|| format!("private, {}", own.unwrap_or("no-store")))
}
