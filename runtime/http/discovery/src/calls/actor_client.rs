//! [`ActorClient`]: balanced and protected asks to the actors that share a name.

use std::any::type_name;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::TryFutureExt;
use serde::Serialize;
use synod::Node;
use synod::actor::{Accepts, ActorRef, Interface, RemoteMessage};
use synod::error::{AskError, Cause};
use tokio::time::Instant;

use crate::calls::attempts::{AttemptPlan, Callee};
use crate::calls::error::{ClientError, FailedCall, Failure};
use crate::calls::explanation::Explanation;
use crate::calls::policy::{CallOptions, Policy};
use crate::calls::pool::{Callable, Reach};
use crate::calls::table::CalleeTable;

/// Asks one of the actors that are registered under a name with the interface `I`, such as the members of a group.
pub struct ActorClient<I> {
    callee: Arc<Callee>,
    interface: PhantomData<fn() -> I>,
}

impl<I: Interface> ActorClient<I> {
    /// No actor needs to exist yet. On one node, all clients with the same name, interface and policy share their state.
    ///
    /// # Errors
    /// [`ClientError`].
    pub fn new(node: &Node, name: &str, policy: Policy) -> Result<Self, ClientError> {
        let callee = CalleeTable::callee(node, name, Some(Reach::Interface(I::NAME)), policy)?;
        Ok(Self { callee, interface: PhantomData })
    }

    /// Asks one actor, and another if the message was not executed. The attempt's time travels with the message.
    ///
    /// # Errors
    /// [`FailedCall`].
    pub async fn ask<M>(&self, message: M) -> Result<M::Result, FailedCall<AskError>>
    where
        M: RemoteMessage + Clone,
        I: Accepts<M>,
    {
        self.ask_with(CallOptions::new(), message).await
    }

    /// Like [`ask`](Self::ask), with options.
    ///
    /// # Errors
    /// [`FailedCall`].
    pub async fn ask_with<M>(
        &self,
        options: CallOptions,
        message: M,
    ) -> Result<M::Result, FailedCall<AskError>>
    where
        M: RemoteMessage + Clone,
        I: Accepts<M>,
    {
        // An ask has its own timer, and knows whether a message that timed out was executed.
        let send = move |plan: AttemptPlan| {
            let (time_left, (callable, _)) = (plan.until - Instant::now(), plan.into_choice());
            let ask = reference::<I>(&callable).map(|actor| actor.ask(message.clone()).deadline(time_left));
            async { ask.ok_or(AskError::not_executed(Cause::NoSuchActor))?.await }.map_err(Failure::of_ask)
        };
        let (answer, slot) = self.callee.run(options, send).await?;
        if is_err(&answer) {
            slot.report_useless();
        }
        Ok(answer)
    }

    /// The state of the breaker, and why each actor gets messages or not.
    #[must_use]
    pub fn explain(&self) -> Explanation {
        self.callee.explain()
    }
}

/// Whether an answer of any type is a `Result::Err`. The encoder stops within the name of the variant.
fn is_err<T: Serialize>(answer: &T) -> bool {
    let mut start = [0; 3];
    type_name::<T>().starts_with("core::result::Result<")
        && serde_json::to_writer(&mut start[..], answer).is_err()
        && start == *b"{\"E"
}

/// The kept reference has another type only if two interfaces share a name.
fn reference<I: Interface>(callable: &Callable) -> Option<ActorRef<I>> {
    let kept = callable.actor.get_or_init(|| Box::new(callable.instance.actor::<I>()));
    kept.downcast_ref::<Option<ActorRef<I>>>().cloned().unwrap_or_else(|| callable.instance.actor())
}

impl<I> Clone for ActorClient<I> {
    fn clone(&self) -> Self {
        Self { callee: self.callee.clone(), interface: PhantomData }
    }
}

impl<I> fmt::Debug for ActorClient<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ActorClient").field(&self.callee.protection.callee).finish()
    }
}
