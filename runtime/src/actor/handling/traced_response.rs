//! Keeps a handler that answers later in the span of its message.
//!
//! actix hides the futures of `AtomicResponse`, `Response` and `ActorResponse`, so these run outside it.

use std::any::Any;
use std::future::pending;
use std::mem;
use std::pin::Pin;
use std::task::{self, Poll};

use actix::fut::wrap_future;
use actix::{Actor, ActorFuture, ResponseActFuture, ResponseFuture};

use crate::telemetry::TraceSpan;

struct TracedActorFuture<A: Actor, R> {
    future: ResponseActFuture<A, R>,
    span: TraceSpan,
}

/// Lets the future of a response run in `span`, if the response is one.
#[cold]
pub(super) fn keep_in_span<A: Actor, R: 'static>(response: &mut dyn Any, span: &TraceSpan) {
    if let Some(slot) = response.downcast_mut::<ResponseFuture<R>>() {
        let (future, span) = (mem::replace(slot, Box::pin(pending::<R>())), span.clone());
        *slot = Box::pin(async move { TraceSpan::around(Some(&span), future).await });
    } else if let Some(slot) = response.downcast_mut::<ResponseActFuture<A, R>>() {
        let future = mem::replace(slot, Box::pin(wrap_future::<_, A>(pending::<R>())));
        *slot = Box::pin(TracedActorFuture { future, span: span.clone() });
    }
}

impl<A: Actor, R> ActorFuture<A> for TracedActorFuture<A, R> {
    type Output = R;

    fn poll(
        self: Pin<&mut Self>,
        actor: &mut A,
        ctx: &mut A::Context,
        task: &mut task::Context<'_>,
    ) -> Poll<R> {
        let Self { future, span } = self.get_mut();
        let _entered = span.enter();
        future.as_mut().poll(actor, ctx, task)
    }
}
