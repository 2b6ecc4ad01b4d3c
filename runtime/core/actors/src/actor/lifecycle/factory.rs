//! The factory that makes an actor, and the [`Scope`] that it receives.

use std::any::Any;
use std::sync::Arc;

use actix::{Actor, ActorContext};

use crate::actor::interface::Interface;
use crate::actor::mailbox::queue::Mailbox;
use crate::actor::reference::ActorRef;
use crate::actor::system::ActorSystem;
use crate::actor::terminated::Reason;
use crate::env::Env;

/// What an actor may keep of its surroundings when it is made: the way for its handlers to reach the node.
#[derive(Clone)]
pub struct Scope {
    #[doc(hidden)]
    pub system: ActorSystem,
    /// The actor's own.
    #[doc(hidden)]
    pub mailbox: Arc<Mailbox>,
}

/// Makes an actor, at first and before each restart: `Store::default`, or `|scope: &Scope| …`. The one that fell is still there then: what
/// only one can hold, such as a port or a lock, is to be taken in `started`, by when it is gone.
pub trait Factory<A, Shape>: Send + 'static {
    /// Makes it, on the thread on which it will live.
    fn make(&mut self, scope: &Scope) -> A;
}

impl<A, F> Factory<A, ()> for F
where
    F: FnMut() -> A + Send + 'static,
{
    fn make(&mut self, _scope: &Scope) -> A {
        self()
    }
}

impl<A, F> Factory<A, (Scope,)> for F
where
    F: FnMut(&Scope) -> A + Send + 'static,
{
    fn make(&mut self, scope: &Scope) -> A {
        self(scope)
    }
}

impl Scope {
    /// The actor's node.
    #[must_use]
    pub fn system(&self) -> &ActorSystem {
        &self.system
    }

    /// Clock, spawner, seed, network and disk.
    #[must_use]
    pub fn env(&self) -> &Env {
        self.system.env()
    }

    /// What was attached to the system, if it is of this type.
    #[must_use]
    pub fn attached<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.system.attached()
    }

    /// Stops the actor, which calls this from one of its handlers, with a number as its reason: its watchers hear it.
    pub fn exit<A: Actor>(&self, ctx: &mut A::Context, number: u32)
    where
        A::Context: ActorContext,
    {
        // An actor that has ended has given its reason.
        if let Ok(mailbox) = self.system.core.registry.find(self.mailbox.actor) {
            mailbox.signals.leave(Reason::Exit(number));
        }
        ctx.stop();
    }

    /// The actor's own reference by one of its interfaces; `None` when it does not serve that one.
    #[must_use]
    pub fn own<I: Interface>(&self) -> Option<ActorRef<I>> {
        ActorRef::born(&self.system.core, &self.mailbox)
    }
}
