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
    if answer.request().extensions().contains::<TokenEnd>() && !answer.headers().contains_key(CACHE_CONTROL) {
        answer.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("private, no-store"));
    }
}
