//! The end of a request's token, which the check of tokens passes to streams.

use futures_util::future::{LocalBoxFuture, Shared};

/// An extension of a request. It completes when the request's verified token ends.
#[derive(Clone)]
pub struct TokenEnd(pub Shared<LocalBoxFuture<'static, ()>>);
