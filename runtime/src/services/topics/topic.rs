//! [`Topic`]: a name under which messages of one type are published, and to which actors and programs subscribe.

use std::num::NonZeroUsize;
use std::sync::Arc;

use bytes::BytesMut;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_protocols::NodeId;
use synod_transport::LinkError;
use tokio::sync::mpsc::channel;
use tokio::sync::oneshot;

use crate::actor::{Accepts, ActorRef, CallRules, RemoteMessage};
use crate::address::{ProtocolId, stable_hash};
use crate::node::Node;
use crate::services::topics::error::{PublishError, SubscribeError, TopicError};
use crate::services::topics::fanout::{ErasedFanout as _, SubscriberId, TopicFanout};
use crate::services::topics::frames::TopicFrame;
use crate::services::topics::meters::Dropped;
use crate::services::topics::registry::{Routes, TopicRegistry};
use crate::services::topics::subscription::{Subscription, UnsubscribeGuard};
use crate::wire::{Form, encode};

/// A topic as one node holds it. Clones are the same topic.
///
/// ```
/// use std::num::NonZeroUsize;
/// use synod::prelude::*;
///
/// async fn echo(node: &Node) -> Result<Option<String>, Box<dyn std::error::Error>> {
///     let sold = node.topic::<String>("sold")?;
///     let mut listener = sold.listen(NonZeroUsize::MIN);
///     sold.publish("tea".to_owned())?;
///     Ok(listener.next().await)
/// }
/// ```
pub struct Topic<M> {
    inner: Arc<TopicInner<M>>,
}

struct TopicInner<M> {
    registry: Arc<TopicRegistry>,
    name: String,
    fanout: Arc<TopicFanout<M>>,
    routes: Arc<Routes>,
    protocol: ProtocolId,
}

/// What became of a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Publication {
    /// To how many other nodes it is under way.
    pub nodes: usize,
    /// To how many it is not, because the link had no room for it or was gone.
    pub missed: usize,
}

impl Publication {
    /// The largest publication that goes to other nodes, encoded.
    pub const BYTES_MAX: usize = (1 << 20) - 64;
}

impl Node {
    /// A topic: to publish messages of one type to, and to subscribe to. Nobody else has to know of it before.
    ///
    /// # Errors
    /// [`TopicError`].
    pub fn topic<M: Serialize + DeserializeOwned + Clone + Send + 'static>(
        &self,
        name: &str,
    ) -> Result<Topic<M>, TopicError> {
        let registry: Arc<TopicRegistry> = self.service().expect("every node starts with this service");
        let (fanout, routes) = registry.open(name)?;
        let inner =
            TopicInner { registry, name: name.to_owned(), fanout, routes, protocol: TopicFrame::protocol() };
        Ok(Topic { inner: Arc::new(inner) })
    }
}

impl<M: Serialize + DeserializeOwned + Clone + Send + 'static> Topic<M> {
    /// Lets everybody have a message who subscribes at this moment, as far as this node knows and there is room: one frame to each
    /// other node with subscribers. Waits for nobody.
    ///
    /// # Errors
    /// [`PublishError`], when the message cannot go to the other nodes with subscribers. Those of this node, for whom it is not encoded, hear
    /// it all the same.
    pub fn publish(&self, message: M) -> Result<Publication, PublishError> {
        CallRules::check_write_or(PublishError::Encode)?;
        let TopicInner { registry, fanout, .. } = &*self.inner;
        let sent = self.send(&message, &|_| true);
        registry.meters.published.inc();
        if !fanout.is_empty() {
            fanout.offer_value(message);
        }
        sent
    }

    /// Publishes for a bridge, which carries the topic's messages on a path of its own, such as the channels of Redis clients.
    ///
    /// [Bridges](Topic::bridge) of this node do not get the message. Of the other nodes, only those get it that `is_meant` accepts.
    ///
    /// # Errors
    /// As [`Topic::publish`].
    pub fn relay(&self, message: M, is_meant: impl Fn(NodeId) -> bool) -> Result<Publication, PublishError> {
        CallRules::check_write_or(PublishError::Encode)?;
        let sent = self.send(&message, &is_meant);
        self.inner.fanout.offer_relayed(message);
        sent
    }

    /// Sends a message to other nodes with subscribers.
    fn send(&self, message: &M, is_meant: &dyn Fn(NodeId) -> bool) -> Result<Publication, PublishError> {
        let TopicInner { registry, routes, protocol, .. } = &*self.inner;
        let mut publication = Publication { nodes: 0, missed: 0 };
        if !routes.nodes().keys().any(|node| is_meant(*node)) {
            return Ok(publication);
        }
        // The message's own code runs here: the routes are not locked meanwhile. With names: other nodes may run another version.
        let mut payload = BytesMut::new();
        encode(message, Form::Named, &mut payload)
            .map_err(|error| PublishError::Encode(error.to_string()))?;
        let bytes = payload.len();
        if bytes > Publication::BYTES_MAX {
            return Err(PublishError::TooLarge { bytes });
        }
        let payload = payload.freeze();
        for (&node, &number) in routes.nodes().iter().filter(|(node, _)| is_meant(**node)) {
            let word = TopicFrame::Publication(number, payload.clone());
            match registry.courier().send(node, *protocol, &mut |form, out| word.write(form, out)) {
                Ok(()) => publication.nodes += 1,
                // One node that cannot have it is no reason for the others to miss it.
                Err(
                    LinkError::Full | LinkError::Closed | LinkError::Broken(_) | LinkError::TooLarge { .. },
                ) => publication.missed += 1,
            }
        }
        registry.meters.frames.inc_by(publication.nodes as u64);
        registry.meters.dropped(Dropped::Link).inc_by(publication.missed as u64);
        Ok(publication)
    }

    /// Lets an actor of this node hear what is published from here on, until it stops or [`Topic::unsubscribe`] is called. Publications are
    /// told to it as if by [`ActorRef::try_tell`]: with a full mailbox it misses some.
    ///
    /// # Errors
    /// [`SubscribeError`].
    pub fn subscribe<I>(&self, actor: &ActorRef<I>) -> Result<(), SubscribeError>
    where
        I: Accepts<M>,
        M: RemoteMessage,
    {
        let TopicInner { registry, name, fanout, .. } = &*self.inner;
        let who = self.who(actor).ok_or(SubscribeError::Elsewhere)?;
        let (leaves, left) = oneshot::channel::<()>();
        let (listener, end) = (actor.clone(), registry.system.bind(actor));
        // Who is taken out takes the sender along, which ends the watch.
        let callback = move |message: M| !leaves.is_closed() && listener.try_tell(message).is_ok();
        if !fanout.enter(who, Arc::new(callback)) {
            return Err(SubscribeError::Twice);
        }
        registry.settle(name);
        let (own, fanout, name) = (Arc::downgrade(registry), fanout.clone(), name.clone());
        let system = registry.system.clone();
        registry.system.core.run(stable_hash(name.as_bytes()) as usize, async move {
            tokio::select! {
                _stopped = system.watch(&end) => {
                    fanout.leave(who);
                    if let Some(registry) = own.upgrade() {
                        registry.settle(&name);
                    }
                }
                _unsubscribed = left => {}
            }
        });
        Ok(())
    }

    /// Lets an actor hear no more; says whether it subscribed.
    pub fn unsubscribe<I: Accepts<M>>(&self, actor: &ActorRef<I>) -> bool
    where
        M: RemoteMessage,
    {
        let left = self.who(actor).is_some_and(|who| self.inner.fanout.leave(who));
        self.inner.registry.settle(&self.inner.name);
        left
    }

    /// What is published from here on, for whoever is no actor. Beyond `room` publications that wait it misses some.
    #[must_use]
    pub fn listen(&self, room: NonZeroUsize) -> Subscription<M> {
        self.listen_as(SubscriberId::Stream(self.inner.fanout.newcomer()), room)
    }

    /// As [`Topic::listen`], without what this node [relays](Topic::relay).
    #[must_use]
    pub fn bridge(&self, room: NonZeroUsize) -> Subscription<M> {
        self.listen_as(SubscriberId::Bridge(self.inner.fanout.newcomer()), room)
    }

    fn listen_as(&self, who: SubscriberId, room: NonZeroUsize) -> Subscription<M> {
        let inner = &self.inner;
        let (sender, publications) = channel(room.get());
        inner.fanout.enter(who, Arc::new(move |message| sender.try_send(message).is_ok()));
        inner.registry.settle(&inner.name);
        // A subscription keeps nothing of its node in memory. Its topic stays open for as long as it has subscribers.
        let (registry, fanout) = (Arc::downgrade(&inner.registry), Arc::downgrade(&inner.fanout));
        let name = inner.name.clone();
        let leave = move || {
            if let (Some(registry), Some(fanout)) = (registry.upgrade(), fanout.upgrade()) {
                fanout.leave(who);
                registry.settle(&name);
            }
        };
        Subscription::new(publications, UnsubscribeGuard(Some(Box::new(leave))))
    }

    fn who<I: Accepts<M>>(&self, actor: &ActorRef<I>) -> Option<SubscriberId>
    where
        M: RemoteMessage,
    {
        let system = &self.inner.registry.system;
        let is_here = actor.node() == system.name() && actor.incarnation() == system.incarnation();
        is_here.then(|| SubscriberId::Actor(actor.target().actor))
    }
}

impl<M> Drop for TopicInner<M> {
    fn drop(&mut self) {
        self.registry.close(&self.name);
    }
}

impl<M> Clone for Topic<M> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}
