//! Runs an `async fn` of an actor, which borrows the actor while it waits.
//!
//! actix lends an actor for one poll only. So the actor moves into the future, and a spare instance fills its context meanwhile.
//! The context waits for that future, so no handler, timer or hook sees the spare.

use std::mem;
use std::panic::{AssertUnwindSafe, resume_unwind};

use actix::dev::{MessageResponse, OneshotSender};
use actix::fut::{ready, wrap_future};
use actix::{Actor, ActorFutureExt, AtomicResponse, Context, Message};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use synod_wire::Wire;
use tokio::task::coop::consume_budget;

use super::handler_scope::HandlerScope;
use crate::actor_instances::replace_spare;
use crate::overload::RequestMark;

/// The response that `#[actor]` writes for an `async fn`.
pub struct AsyncMethod<A, R>(AtomicResponse<A, R>);

type MethodCall<A, R> = Box<dyn FnOnce(&mut A) -> LocalBoxFuture<'_, R>>;

impl<A: Actor<Context = Context<A>>, R: Wire + 'static> AsyncMethod<A, R> {
    /// Calls the method before the actor takes its next message.
    #[must_use]
    pub fn new(call: MethodCall<A, R>) -> Self {
        let scope = HandlerScope::current();
        let borrow = move |(), place: &mut A, _: &mut Context<A>| {
            let spare = replace_spare(None).and_then(|spare| spare.downcast::<A>().ok());
            let mut actor = spare
                .expect("an actor with an `async fn` needs a node: use `node.spawn`, not actix's `start`");
            mem::swap(place, &mut *actor);
            wrap_future::<_, A>(async move {
                // A flood of methods that never wait must not keep the thread.
                consume_budget().await;
                let answer =
                    AssertUnwindSafe(scope.around(with_true_outcome(call(&mut actor)))).catch_unwind().await;
                (actor, answer)
            })
        };
        let answer = ActorFutureExt::then(ready(()), borrow).map(|(mut actor, answer), place, _| {
            mem::swap(place, &mut *actor);
            replace_spare(Some(actor));
            answer.unwrap_or_else(|panic| resume_unwind(panic))
        });
        Self(AtomicResponse::new(Box::pin(answer)))
    }
}

impl<A: Actor<Context = Context<A>>, M: Message> MessageResponse<A, M> for AsyncMethod<A, M::Result> {
    fn handle(self, ctx: &mut Context<A>, answer: Option<OneshotSender<M::Result>>) {
        MessageResponse::<A, M>::handle(self.0, ctx, answer);
    }
}

/// An `AskError` that a method passes on says *not executed* only if no other call of the method may have had an effect.
fn with_true_outcome<'a, R: Wire + 'static>(method: LocalBoxFuture<'a, R>) -> LocalBoxFuture<'a, R> {
    let Some(mark_unknown) = R::MARK_UNKNOWN else { return method };
    Box::pin(RequestMark::around(method).map(move |(mut answer, calls)| {
        if calls.may_have_had_effect() {
            mark_unknown(&mut answer);
        }
        answer
    }))
}
