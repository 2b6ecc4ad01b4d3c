//! The moment at which an open request loses its right to go on, such as the end of its token.

use std::future::{poll_fn, ready};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};

use crate::message::error::ProxyError;

/// Clones are the same moment. Give one to the bodies of request and response with `Body::end_at`.
#[derive(Clone)]
pub(crate) struct Cutoff(Shared<LocalBoxFuture<'static, ProxyError>>);

impl Cutoff {
    pub(crate) fn new(moment: impl Future<Output = ProxyError> + 'static) -> Self {
        Self(moment.boxed_local().shared())
    }

    /// Runs `work` until the cutoff, if there is one.
    pub(crate) fn around<T>(
        mut cutoff: Option<Self>,
        mut work: Pin<&mut impl Future<Output = Result<T, ProxyError>>>,
    ) -> impl Future<Output = Result<T, ProxyError>> {
        poll_fn(move |context| match cutoff.as_mut().map(|cutoff| cutoff.poll_reached(context)) {
            Some(Poll::Ready(error)) => Poll::Ready(Err(error)),
            Some(Poll::Pending) | None => work.as_mut().poll(context),
        })
    }

    /// It stays ready.
    pub(crate) fn poll_reached(&mut self, context: &mut Context<'_>) -> Poll<ProxyError> {
        let error = ready!(self.0.poll_unpin(context));
        *self = Self::new(ready(error.clone()));
        Poll::Ready(error)
    }
}
