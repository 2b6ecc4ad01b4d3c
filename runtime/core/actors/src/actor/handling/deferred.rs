//! Turns the response of a handler into a future of its answer.

use std::any::TypeId;

use actix::dev::MessageResponse;
use actix::{Actor, ActorResponse, AtomicResponse, Message, Response, ResponseActFuture, ResponseFuture};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::unconstrained;

use super::async_method::AsyncMethod;

/// An answer that is not ready when its handler returns.
pub(super) struct Deferred<R> {
    pub(super) receiver: oneshot::Receiver<R>,
    executor: Executor,
}

/// Where the future of an answer runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Executor {
    /// In the actor's context, with which it ends.
    Context,
    /// Beside the actor. It ends without an answer only by a panic.
    Task,
    /// The program has its own type of response.
    Unknown,
}

/// Delivers an answer. Gives `None` if there will be none.
pub(super) type Answering = BoxFuture<'static, Option<()>>;

impl<R: Send + 'static> Deferred<R> {
    pub(super) fn of<A, M, T>(response: T, ctx: &mut A::Context) -> Self
    where
        A: Actor,
        M: Message<Result = R>,
        T: MessageResponse<A, M> + 'static,
    {
        let in_task = [TypeId::of::<ResponseFuture<R>>(), TypeId::of::<Response<R>>()];
        let in_context = [
            TypeId::of::<ResponseActFuture<A, R>>(),
            TypeId::of::<AtomicResponse<A, R>>(),
            TypeId::of::<ActorResponse<A, R>>(),
            TypeId::of::<AsyncMethod<A, R>>(),
        ];
        let executor = match TypeId::of::<T>() {
            it if in_context.contains(&it) => Executor::Context,
            it if in_task.contains(&it) => Executor::Task,
            _ => Executor::Unknown,
        };
        let (sender, receiver) = oneshot::channel();
        response.handle(ctx, Some(sender));
        Self { receiver, executor }
    }

    /// Gives the answer to `deliver`.
    pub(super) fn then(self, deliver: impl FnOnce(R) + Send + 'static) -> (Answering, Executor) {
        // A busy actor uses up the budget of its task, and its answers must leave all the same.
        let answering = async move { unconstrained(self.receiver).await.ok().map(deliver) };
        (Box::pin(answering), self.executor)
    }
}
