//! Keeps a handler in the span, under the restriction and in the share of its message, also if it answers later.
//!
//! actix hides the futures of `AtomicResponse`, `Response` and `ActorResponse`, so these run outside both.

use std::any::Any;
use std::future::{pending, poll_fn};
use std::mem;
use std::pin::Pin;
use std::task::{self, Poll};

use actix::fut::wrap_future;
use actix::{Actor, ActorFuture, ResponseActFuture, ResponseFuture};
use synod_telemetry::{TraceContext, TraceSpan};

use crate::actor::call_rules::{CallEffect, CallRules};
use crate::actor::mailbox::local_message::SenderContext;
use crate::actor::share_counter::CallerShare;

#[derive(Clone)]
pub(crate) struct HandlerScope {
    span: Option<TraceSpan>,
    restriction: Option<CallEffect>,
    caller: Option<u64>,
}

struct ScopedActorFuture<A: Actor, R> {
    future: ResponseActFuture<A, R>,
    scope: HandlerScope,
}

impl HandlerScope {
    /// `None` if the handler inherits nothing.
    #[inline]
    pub(super) fn of(sender: SenderContext, message: &str, actor: &str) -> Option<Self> {
        let SenderContext { parent, restriction, caller } = sender;
        let span = parent.and_then(|parent| TraceSpan::handler(parent, message, actor));
        (span.is_some() || restriction.is_some()).then_some(Self { span, restriction, caller })
    }

    pub(crate) fn current() -> Self {
        let restriction = CallRules::inherited();
        let caller = CallerShare::current().map(|share| share.caller);
        Self { span: TraceContext::current().map(TraceSpan::passing), restriction, caller }
    }

    pub(crate) fn enter(&self) -> impl Sized {
        let enter = |effect: CallEffect| effect.enter_with(self.caller.map(CallerShare::of_hash));
        (self.span.as_ref().map(TraceSpan::enter), self.restriction.map(enter))
    }

    pub(super) fn around<F: Future + Unpin>(self, mut future: F) -> impl Future<Output = F::Output> {
        poll_fn(move |task| {
            let _entered = self.enter();
            Pin::new(&mut future).poll(task)
        })
    }
}

/// Lets the future of a response run in `scope`, if the response is one.
#[cold]
pub(super) fn keep_in_scope<A: Actor, R: 'static>(response: &mut dyn Any, scope: &HandlerScope) {
    if let Some(slot) = response.downcast_mut::<ResponseFuture<R>>() {
        let future = mem::replace(slot, Box::pin(pending::<R>()));
        *slot = Box::pin(scope.clone().around(future));
    } else if let Some(slot) = response.downcast_mut::<ResponseActFuture<A, R>>() {
        let future = mem::replace(slot, Box::pin(wrap_future::<_, A>(pending::<R>())));
        *slot = Box::pin(ScopedActorFuture { future, scope: scope.clone() });
    }
}

impl<A: Actor, R> ActorFuture<A> for ScopedActorFuture<A, R> {
    type Output = R;

    fn poll(
        self: Pin<&mut Self>,
        actor: &mut A,
        ctx: &mut A::Context,
        task: &mut task::Context<'_>,
    ) -> Poll<R> {
        let Self { future, scope } = self.get_mut();
        let _entered = scope.enter();
        future.as_mut().poll(actor, ctx, task)
    }
}
