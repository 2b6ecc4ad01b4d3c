//! [`NamedRef`]: the actor that has a name now, for callers that outlive the actors they ask.
//!
//! Not one actor: after a failure the name is looked up again, and another node's actor may answer. State that must be the same wherever it
//! is asked belongs into a replicated service.

use std::fmt;
use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_transport::PeerName;
use synod_wire::error::{AskError, Cause};
use tokio::time::{Instant, timeout_at};

use super::interface::{Accepts, Interface};
use super::lookup::LookupError;
use super::reference::ActorRef;
use super::remote_message::{CloneMessage, RemoteMessage};
use super::system::ActorSystem;
use crate::retry::{Backoff, Resolver, Retry};

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// An actor by its name, wherever in the cluster one answers to it. Clones share what was found.
pub struct NamedRef<I> {
    system: ActorSystem,
    name: Arc<str>,
    /// The only node that can have the name, if there is one.
    home: Option<PeerName>,
    found: Arc<Mutex<Option<ActorRef<I>>>>,
}

/// A question to the actor that has the name, sent when it is awaited.
#[must_use = "an ask that is not awaited is not asked"]
pub struct NamedAsk<I, M> {
    to: NamedRef<I>,
    message: M,
    deadline: Option<Duration>,
    is_repeatable: bool,
}

impl ActorSystem {
    /// The actors with this name: each request goes to one that can be reached.
    #[must_use]
    pub fn named<I: Interface>(&self, name: &str) -> NamedRef<I> {
        NamedRef { system: self.clone(), name: name.into(), home: None, found: Arc::default() }
    }

    /// The same for a name that only `node` can have. Finding it takes one request, and not one for each member.
    #[doc(hidden)]
    #[must_use]
    pub fn named_on<I: Interface>(&self, node: &str, name: &str) -> NamedRef<I> {
        NamedRef { home: PeerName::new(node), ..self.named(name) }
    }

    /// Whether the actor is on this node, or its node is linked and connected.
    #[doc(hidden)]
    pub fn is_in_reach<I: Interface>(&self, reference: &ActorRef<I>) -> bool {
        let (node, incarnation) = (reference.node(), reference.incarnation());
        (node, incarnation) == (self.name(), self.incarnation())
            || self.core.links.member(node.as_str()).is_some_and(|it| it.peer().incarnation == incarnation)
    }

    /// Completes when it is not.
    async fn out_of_reach<I: Interface>(&self, reference: &ActorRef<I>) {
        loop {
            let changed = self.core.links.changed.notified();
            tokio::pin!(changed);
            // Registered before the look, so that a link that ends in between is not missed.
            changed.as_mut().enable();
            if !self.is_in_reach(reference) {
                return;
            }
            changed.await;
        }
    }
}

impl<I: Interface> NamedRef<I> {
    /// Asks one of them. What is known to have had no effect is sent again, to another one if need be, until the deadline. What may have had its
    /// effect is not, unless [`NamedAsk::repeatable`] says that this is safe.
    pub fn ask<M>(&self, message: M) -> NamedAsk<I, M>
    where
        M: RemoteMessage + CloneMessage,
        I: Accepts<M>,
    {
        NamedAsk { to: self.clone(), message, deadline: None, is_repeatable: false }
    }

    /// One of them that can be reached: the same as before, while that is so.
    ///
    /// # Errors
    /// [`LookupError`].
    pub async fn find(&self) -> Result<ActorRef<I>, LookupError> {
        let found = self.found.lock().clone().filter(|found| self.system.is_in_reach(found));
        if let Some(found) = found {
            return Ok(found);
        }
        let found = self.system.lookup_at::<I>(self.home.as_ref(), &self.name).await?;
        *self.found.lock() = Some(found.clone());
        Ok(found)
    }

    /// Asks one of them once. If the message `is_repeatable`, it stops waiting as soon as the connection to the node is lost.
    async fn attempt<M>(
        &self,
        to: ActorRef<I>,
        message: M,
        until: Instant,
        is_repeatable: bool,
    ) -> Result<M::Result, AskError>
    where
        M: RemoteMessage,
        I: Accepts<M>,
    {
        let answer = tokio::select! {
            biased;
            answer = to.ask(message).deadline(until.duration_since(Instant::now())) => answer,
            () = self.system.out_of_reach(&to), if is_repeatable => Err(AskError::unknown(Cause::LinkLost)),
        };
        if answer.as_ref().is_err_and(|failure| failure.cause.is_passing()) {
            // Another one may answer. A concurrent request may have found it already.
            self.found.lock().take_if(|found| *found == to);
        }
        answer
    }
}

impl<I: Interface, M: RemoteMessage + Clone> NamedAsk<I, M>
where
    I: Accepts<M>,
{
    /// Waits at most this long for the answer, however many are asked.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// The message may take effect twice without harm: it is sent again also when an earlier attempt may have been executed, and at once when
    /// the node that was asked is cut off.
    pub fn repeatable(mut self) -> Self {
        self.is_repeatable = true;
        self
    }

    async fn run(self) -> Result<M::Result, AskError> {
        let Self { to, message, deadline, is_repeatable } = self;
        let limit = deadline.unwrap_or(to.system.core.settings.limits.ask_timeout);
        let (until, named) = (Instant::now() + limit, &to);
        let retry = Retry::new(until, to.system.pauses(BACKOFF));
        let retry = if is_repeatable { retry.repeatable() } else { retry };
        let answer =
            retry.run(named, move |actor| named.attempt(actor, message.clone(), until, is_repeatable)).await;
        // The node's own services also ask members that are down.
        if to.home.is_none() && !to.name.starts_with("synod/") {
            to.system.core.outcomes.named.count_call(answer.as_ref().err().map(|error| error.cause));
        }
        answer
    }
}

impl<I: Interface> Resolver for &NamedRef<I> {
    type Target = ActorRef<I>;

    async fn resolve(&mut self, until: Instant) -> Result<ActorRef<I>, AskError> {
        match timeout_at(until, self.find()).await {
            Ok(found) => found.map_err(|error| AskError::not_executed(not_found(&error))),
            Err(_late) => Err(AskError::not_executed(Cause::Unreachable)),
        }
    }
}

const fn not_found(error: &LookupError) -> Cause {
    match error {
        LookupError::NotFound(_) => Cause::NoSuchActor,
        LookupError::WrongInterface { .. } => Cause::Unsupported,
        LookupError::Denied(_) => Cause::Denied,
        LookupError::Unreachable { .. } => Cause::Unreachable,
    }
}

impl<I: Interface, M: RemoteMessage + Clone> IntoFuture for NamedAsk<I, M>
where
    I: Accepts<M>,
{
    type Output = Result<M::Result, AskError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}

impl<I> Clone for NamedRef<I> {
    fn clone(&self) -> Self {
        let Self { system, name, home, found } = self;
        Self { system: system.clone(), name: name.clone(), home: home.clone(), found: found.clone() }
    }
}

impl<I: Interface> fmt::Debug for NamedRef<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{:?}", I::NAME, self.name)
    }
}
