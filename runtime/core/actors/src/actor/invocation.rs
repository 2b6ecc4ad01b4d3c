//! [`Invocation`]: a message with its receiver, as the method of a generated client gives it.

use std::future::IntoFuture;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use synod_wire::error::AskError;

use super::interface::{Accepts, Interface};
use super::reference::ActorRef;
use super::remote_message::RemoteMessage;
use super::sending::ask::Ask;

/// A message with its receiver. Await it for the answer, [`tell`](Self::tell) it, or `send` it from an entity.
///
/// The trait `EntityCall` of the prelude has the methods for entities: `send`, `remind`, `idempotent`, `live` and `follow`.
///
/// ```
/// use std::time::Duration;
/// use synod::prelude::*;
///
/// #[entity("counter")]
/// trait Counter {
///     fn add(counter: &mut Live<Self>, n: u64) -> u64;
/// }
///
/// async fn add(counter: CounterRef) -> Result<u64, AskError> {
///     counter.add(1).tell().await?; // does not wait for the answer
///     counter.add(2).deadline(Duration::from_secs(30)).await
/// }
/// ```
///
/// For a function that takes futures, such as `try_join_all` or `tokio::spawn`, write `counter.add(1).into_future()`.
#[must_use = "nothing is sent until you await, `tell`, `send` or `remind`"]
pub struct Invocation<I, M> {
    #[doc(hidden)]
    pub to: ActorRef<I>,
    #[doc(hidden)]
    pub message: M,
}

/// A client that makes the message `M` from one value of the type `T`. `#[actor]` implements it.
///
/// A client's method takes a `String` as `impl Into<String>`. This trait lets the compiler infer `T` if you pass such a method as a function.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not make the message `{M}` from a `{T}`",
    note = "pass the method itself, such as `VisitorRef::receive`, and give its parameter the type that the client sends"
)]
pub trait CallsWith<M, T> {}

impl<I, M, T> CallsWith<M, T> for ActorRef<I> {}

impl<I: Interface> ActorRef<I> {
    /// Addresses a message to this actor or entity, and sends nothing yet.
    pub fn invoke<M: RemoteMessage>(&self, message: M) -> Invocation<I, M>
    where
        I: Accepts<M>,
    {
        Invocation { to: self.clone(), message }
    }
}

impl<I: Accepts<M>, M: RemoteMessage> Invocation<I, M> {
    /// Asks when it is awaited, and waits at most this long for the answer.
    pub fn deadline(self, deadline: Duration) -> Ask<M> {
        self.into_future().deadline(deadline)
    }

    /// Sends the message without waiting for an answer.
    ///
    /// # Errors
    /// As [`ActorRef::tell`].
    pub async fn tell(self) -> Result<(), AskError> {
        self.to.tell(self.message).await
    }
}

impl<I: Accepts<M>, M: RemoteMessage> IntoFuture for Invocation<I, M> {
    type Output = Result<M::Result, AskError>;
    type IntoFuture = Ask<M>;

    fn into_future(self) -> Ask<M> {
        self.to.ask(self.message)
    }
}

/// No type implements it. It gives the compiler's error a text when a call is passed as a future.
#[diagnostic::on_unimplemented(
    message = "a call is not a future yet: add `.into_future()` to it",
    label = "needs `.into_future()` on each call",
    note = "for example: `try_join_all(counters.iter().map(|counter| counter.add(1).into_future()))`"
)]
trait NeedsIntoFuture {
    fn never() -> !;
}

// This never applies. A real `Future` would change the public type `IntoFuture::IntoFuture`.
// With the bound on `Self`, rustc would print the text of `TryFuture` instead.
#[doc(hidden)]
impl<I, M: RemoteMessage> Future for Invocation<I, M>
where
    PhantomData<M>: NeedsIntoFuture,
{
    type Output = Result<M::Result, AskError>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        PhantomData::<M>::never()
    }
}
