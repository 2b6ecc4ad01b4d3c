//! [`ActorRef`]: names one actor by the interface it serves, from anywhere in the cluster.
//!
//! Holds no actor. It can travel in messages; where it is decoded for an actor or an asker it belongs to that node, elsewhere
//! it is unbound until `ActorSystem::bind`.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_transport::PeerName;
use synod_wire::error::AskError;
use synod_wire::{Schema, Wire, scope};

use super::call_rules::CallRules;
use super::core::Core;
use super::interface::{Accepts, Interface, key};
use super::mailbox::queue::Mailbox;
use super::offer::is_of_the_node;
use super::remote_message::RemoteMessage;
use super::sending::actor_wait::ActorWait;
use super::sending::ask::Ask;
use super::sending::entity_target::EntityTarget;
use super::sending::outgoing::Outgoing;
use super::sending::route::Destination;
use super::target::Target;
use crate::overload::PossibleEffect;

/// A reference to an actor that serves interface `I`, on this node or another.
///
/// Equal references name the same actor of the same process of the same node.
///
/// ```
/// use synod::prelude::*;
///
/// #[actor("greeter")]
/// trait Greeter {
///     fn greet(&self, name: String) -> String;
/// }
///
/// async fn greet(node: &Node) -> Result<String, Box<dyn std::error::Error>> {
///     let greeter: ActorRef<GreeterApi> = node.lookup("greeter").await?;
///     Ok(GreeterRef::from(greeter).greet("Ada").await?)
/// }
/// ```
pub struct ActorRef<I> {
    destination: Arc<Destination>,
    interface: PhantomData<fn() -> I>,
}

impl<I: Interface> ActorRef<I> {
    #[doc(hidden)]
    pub fn new(target: Target, core: Option<Arc<Core>>) -> Self {
        Self { destination: Arc::new(Destination::new(target, core)), interface: PhantomData }
    }

    /// To an entity, by kind and id, as `kind/id`.
    #[doc(hidden)]
    pub fn entity(name: Arc<str>, core: Option<Arc<Core>>) -> Self {
        let target = Box::new(EntityTarget::new(name, core));
        Self { destination: Arc::new(Destination::Entity(target)), interface: PhantomData }
    }

    /// To an actor of this node with this mailbox; `None` when it does not serve the interface.
    pub(crate) fn born(core: &Arc<Core>, mailbox: &Arc<Mailbox>) -> Option<Self> {
        let destination = Destination::born(core, mailbox, key::<I>())?;
        Some(Self { destination: Arc::new(destination), interface: PhantomData })
    }

    /// The entity that is named, as `kind/id`.
    #[doc(hidden)]
    pub fn entity_name(&self) -> Option<&Arc<str>> {
        self.destination.entity().map(|entity| &entity.name)
    }

    #[doc(hidden)]
    pub fn entity_target(&self) -> Option<&EntityTarget> {
        self.destination.entity()
    }

    /// `None` while the reference is unbound.
    pub(super) fn core(&self) -> Option<&Arc<Core>> {
        self.destination.core().ok()
    }

    #[doc(hidden)]
    pub fn target(&self) -> Target {
        self.destination.target()
    }

    /// The name of the actor's node. An entity may move at any time: for one, the node that has this reference.
    #[must_use]
    pub fn node(&self) -> &PeerName {
        self.destination.names().0
    }

    /// Which process start of its node the actor belongs to. That of this node's own actors changes when the node joins its cluster again.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.destination.names().1
    }

    /// Sends a message that wants no answer; waits for a link and for room on it.
    /// If this node's open tells to entities exceed about two seconds of work, it waits until this one is handled.
    ///
    /// # Errors
    /// Whatever is known on this node, with the outcome `NotExecuted`. It is unknown if the stream of a large message broke, or if the
    /// wait for an entity ended without a result. What goes wrong later comes back as a dead letter.
    pub async fn tell<M>(&self, message: M) -> Result<(), AskError>
    where
        M: RemoteMessage,
        I: Accepts<M>,
    {
        let effect =
            if const { is_of_the_node(M::ID) } { PossibleEffect::NONE } else { CallRules::begin_write()? };
        let told = match Self::outgoing(message).tell(&self.destination) {
            Ok(None) => Ok(()),
            Ok(Some(deferred)) => ActorWait::around_tell(&self.destination, M::ID, deferred).await,
            Err(error) => Err(error),
        };
        told.inspect_err(|error| effect.fail(error.outcome))
    }

    /// Sends a message that wants no answer, without waiting: when there is no link yet, it fails.
    ///
    /// # Errors
    /// Whatever is known on this node, always with the outcome `NotExecuted`. What goes wrong later comes back as a dead letter.
    pub fn try_tell<M>(&self, message: M) -> Result<(), AskError>
    where
        M: RemoteMessage,
        I: Accepts<M>,
    {
        let effect =
            if const { is_of_the_node(M::ID) } { PossibleEffect::NONE } else { CallRules::begin_write()? };
        Self::outgoing(message).tell_now(&self.destination).inspect_err(|error| effect.fail(error.outcome))
    }

    /// Asks: await what this gives, after setting a deadline if the default does not fit.
    pub fn ask<M>(&self, message: M) -> Ask<M>
    where
        M: RemoteMessage,
        I: Accepts<M>,
    {
        Ask::new(self.destination.clone(), Self::outgoing(message))
    }

    fn outgoing<M>(message: M) -> Outgoing<M>
    where
        M: RemoteMessage,
        I: Accepts<M>,
    {
        Outgoing { message, key: key::<I>, position: <I as Accepts<M>>::POSITION, open_call: None }
    }
}

impl<I> Clone for ActorRef<I> {
    fn clone(&self) -> Self {
        Self { destination: self.destination.clone(), interface: PhantomData }
    }
}

impl<I> PartialEq for ActorRef<I> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.destination, &other.destination)
            || match (self.destination.entity(), other.destination.entity()) {
                (None, None) => self.destination.names() == other.destination.names(),
                (Some(one), Some(other)) => one.name == other.name,
                (Some(_), None) | (None, Some(_)) => false,
            }
    }
}

impl<I> Eq for ActorRef<I> {}

impl<I> Hash for ActorRef<I> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if let Some(entity) = self.destination.entity() {
            return entity.name.hash(state);
        }
        // Not the incarnation, which a reference to an actor of this process follows.
        let (node, _, actor) = self.destination.names();
        (node, actor).hash(state);
    }
}

impl<I: Interface> fmt::Debug for ActorRef<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", I::NAME, self.destination)
    }
}

impl<I> Serialize for ActorRef<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(entity) = self.destination.entity() {
            // No node has a name with a slash.
            return (&*entity.name, 0_u64, 0_u64).serialize(serializer);
        }
        let (node, incarnation, actor) = self.destination.names();
        (node.as_str(), incarnation, actor).serialize(serializer)
    }
}

impl<'de, I: Interface> Deserialize<'de> for ActorRef<I> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (node, incarnation, actor) = <(String, u64, u64)>::deserialize(deserializer)?;
        if node.contains('/') {
            return Ok(Self::entity(node.into(), scope::node()));
        }
        let node = PeerName::new(&node).ok_or_else(|| D::Error::custom("not the name of a node"))?;
        Ok(Self::new(Target { node, incarnation, actor }, scope::node()))
    }
}

impl<I: Interface> Wire for ActorRef<I> {
    fn describe(schema: &mut Schema) {
        schema.word("reference");
        schema.word(I::NAME);
    }
}
