//! [`Topic`]: a name under which messages of one type are published, and to which actors and programs subscribe.

use std::future::pending;
use std::num::NonZeroUsize;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::{Accepts, ActorRef, CallRules, CloneMessage, RemoteMessage};
use synod_protocols::NodeId;
use synod_wire::address::stable_hash;
use synod_wire::error::Cause;
use synod_wire::{Form, encode};
use tokio::sync::{Notify, oneshot};

use crate::node::Node;
use crate::topics::error::{HidesMissed, Missed, PublishError, SubscribeError, TopicError};
use crate::topics::fanout::{ErasedFanout, SubscriberFn, SubscriberId, TopicFanout};
use crate::topics::meters::Dropped;
use crate::topics::peer_values::PeerValues;
use crate::topics::registry::{Routes, TopicRegistry};
use crate::topics::sender::LaneShare;
use crate::topics::subscription::{SubscriberGuard, Subscription};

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
///     Ok(listener.next_or_missed().await.transpose()?)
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
    pub fn topic<M: Serialize + DeserializeOwned + CloneMessage + Send + 'static>(
        &self,
        name: &str,
    ) -> Result<Topic<M>, TopicError> {
        let registry: Arc<TopicRegistry> = self.service().expect("every node starts with this service");
        let (fanout, routes) = registry.open(name)?;
        let inner = TopicInner { registry, name: name.to_owned(), fanout, routes };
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
        CallRules::begin_write_or(PublishError::Encode)?;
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
        CallRules::begin_write_or(PublishError::Encode)?;
        let sent = self.send(&message, &is_meant);
        self.inner.fanout.offer_relayed(message);
        sent
    }

    /// As [`Topic::publish`], for what clients can cause without bound. It leaves three quarters of a link's room to other protocols,
    /// and also waits on this node as bytes, which have a limit.
    ///
    /// # Errors
    /// [`PublishError`]. No subscriber gets the message then.
    #[doc(hidden)]
    pub fn publish_with_low_priority(&self, message: &M) -> Result<Publication, PublishError> {
        CallRules::begin_write_or(PublishError::Encode)?;
        let payload = encoded(message)?;
        let TopicInner { registry, name, fanout, routes } = &*self.inner;
        registry.note_publication(name);
        let sent = send_to_peers(registry, routes, Some(&payload), &|_| true, LaneShare::Quarter);
        registry.meters.published.inc();
        if !fanout.is_empty() {
            fanout.offer(payload);
        }
        Ok(sent)
    }

    /// Sends a message to other nodes with subscribers.
    fn send(&self, message: &M, is_meant: &dyn Fn(NodeId) -> bool) -> Result<Publication, PublishError> {
        let TopicInner { registry, name, routes, .. } = &*self.inner;
        registry.note_publication(name);
        if !routes.nodes().keys().any(|node| is_meant(*node)) {
            return Ok(Publication { nodes: 0, missed: 0 });
        }
        // The message's own code runs here: the routes are not locked meanwhile.
        let payload = encoded(message);
        let sent = send_to_peers(registry, routes, payload.as_ref().ok(), is_meant, LaneShare::Whole);
        payload.map(|_| sent)
    }

    /// Waits until the other nodes publish to this node's subscribers. That takes one round trip for the first subscriber of a topic.
    ///
    /// A subscriber learns that it has [`Missed`] what they publish before that. You may also call it first, and subscribe
    /// while you hold this handle. It waits for at most a second, and not for nodes without a connection.
    pub fn ready(&self) -> BoxFuture<'static, ()> {
        let TopicInner { registry, name, .. } = &*self.inner;
        registry.expect_subscriber(name);
        registry.clone().ready(name)
    }

    #[doc(hidden)]
    pub fn subscribe<I>(&self, actor: &ActorRef<I>) -> Result<(), SubscribeError>
    where
        I: Accepts<M>,
        M: RemoteMessage + HidesMissed,
    {
        self.subscribe_ignoring_missed(actor)
    }

    /// As [`Topic::subscribe_with_missed`], but the actor does not learn of losses.
    ///
    /// # Errors
    /// [`SubscribeError`].
    pub fn subscribe_ignoring_missed<I>(&self, actor: &ActorRef<I>) -> Result<(), SubscribeError>
    where
        I: Accepts<M>,
        M: RemoteMessage,
    {
        self.subscribe_actor(actor, Arc::default(), Box::pin(pending::<()>()))
    }

    /// Tells each publication to an actor of this node, until it stops or you call [`Topic::unsubscribe`].
    ///
    /// After the actor may have [`Missed`] publications, as with a full mailbox, it gets the message that `missed` returns.
    /// That message waits for room in the mailbox, so later publications can arrive before it.
    /// The messages of an `#[actor]` have the names of its type and method, such as `MeterAdd`.
    ///
    /// # Errors
    /// [`SubscribeError`].
    pub fn subscribe_with_missed<I, N>(
        &self,
        actor: &ActorRef<I>,
        missed: impl Fn() -> N + Send + 'static,
    ) -> Result<(), SubscribeError>
    where
        I: Accepts<M> + Accepts<N>,
        M: RemoteMessage,
        N: RemoteMessage,
    {
        let gap = Arc::new(Notify::new());
        let (due, listener) = (gap.clone(), actor.clone());
        let report_gaps = async move {
            loop {
                due.notified().await;
                let message = missed();
                let told = listener.tell::<N>(message).await;
                if told.is_err_and(|error| error.cause == Cause::MailboxFull) {
                    due.notify_one();
                }
            }
        };
        self.subscribe_actor(actor, gap, Box::pin(report_gaps))
    }

    /// `gap` is notified of each gap, and `report_gaps` runs for as long as the actor subscribes.
    fn subscribe_actor<I>(
        &self,
        actor: &ActorRef<I>,
        gap: Arc<Notify>,
        report_gaps: BoxFuture<'static, ()>,
    ) -> Result<(), SubscribeError>
    where
        I: Accepts<M>,
        M: RemoteMessage,
    {
        let TopicInner { registry, name, fanout, .. } = &*self.inner;
        let who = self.who(actor).ok_or(SubscribeError::Elsewhere)?;
        let (leaves, left) = oneshot::channel::<()>();
        let (listener, end) = (actor.clone(), registry.system.bind(actor));
        // Who is taken out takes the sender along, which ends the watch.
        let callback = move |received: Result<M, Missed>| match received {
            Ok(message) => !leaves.is_closed() && listener.try_tell(message).is_ok(),
            Err(Missed) => {
                gap.notify_one();
                true
            }
        };
        if !fanout.enter(who, Arc::new(callback)) {
            return Err(SubscribeError::Twice);
        }
        registry.settle(name);
        let (own, fanout, name) = (Arc::downgrade(registry), fanout.clone(), name.clone());
        let system = registry.system.clone();
        registry.system.core.run(stable_hash(name.as_bytes()) as usize, async move {
            tokio::select! {
                biased;
                _stopped = system.watch(&end) => {
                    fanout.leave(who);
                    if let Some(registry) = own.upgrade() {
                        registry.settle(&name);
                    }
                }
                _unsubscribed = left => {}
                () = report_gaps => {}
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

    /// Subscribes code that is no actor. Beyond `room` publications that wait it misses some.
    ///
    /// The subscription gets each later publication, or reports that it has [`Missed`] some.
    #[must_use]
    pub fn listen(&self, room: NonZeroUsize) -> Subscription<M> {
        self.listen_as(SubscriberId::Stream(self.inner.fanout.newcomer()), room)
    }

    /// As [`Topic::listen`], without what this node [relays](Topic::relay).
    #[must_use]
    pub fn bridge(&self, room: NonZeroUsize) -> Subscription<M> {
        self.listen_as(SubscriberId::Bridge(self.inner.fanout.newcomer()), room)
    }

    /// Subscribes a function, which the topic's task calls with each publication and gap. It must not block.
    #[doc(hidden)]
    #[must_use]
    pub fn on_receive(&self, receive: impl Fn(Result<M, Missed>) + Send + Sync + 'static) -> SubscriberGuard {
        let callback = move |received: Result<M, Missed>| {
            receive(received);
            true
        };
        self.enter(SubscriberId::Stream(self.inner.fanout.newcomer()), Arc::new(callback))
    }

    /// Replaces this node's value for the topic, of at most [`Publication::BYTES_MAX`] bytes. An empty one removes it.
    ///
    /// Each node with subscribers gets the latest value, also if it subscribes or connects later.
    #[doc(hidden)]
    pub fn set_value(&self, value: Bytes) {
        assert!(value.len() <= Publication::BYTES_MAX, "the value of a topic fits into a frame");
        self.inner.registry.set_value(&self.inner.name, value);
    }

    /// The values of the other nodes. They have arrived when a subscription is ready.
    #[doc(hidden)]
    #[must_use]
    pub fn peer_values(&self) -> &Arc<PeerValues> {
        self.inner.fanout.peer_values()
    }

    fn listen_as(&self, who: SubscriberId, room: NonZeroUsize) -> Subscription<M> {
        Subscription::new(room, &|callback| self.enter(who, callback))
    }

    /// The topic stays open for as long as it has subscribers.
    fn enter(&self, who: SubscriberId, callback: SubscriberFn<M>) -> SubscriberGuard {
        let TopicInner { registry, name, fanout, .. } = &*self.inner;
        fanout.enter(who, callback);
        registry.settle(name);
        let erased: Arc<dyn ErasedFanout> = fanout.clone();
        let fanout = Arc::downgrade(&erased);
        SubscriberGuard { registry: Arc::downgrade(registry), fanout, topic: name.clone(), who }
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

/// With names: other nodes may run another version.
fn encoded<M: Serialize>(message: &M) -> Result<Bytes, PublishError> {
    let mut payload = BytesMut::new();
    encode(message, Form::Named, &mut payload).map_err(|error| PublishError::Encode(error.to_string()))?;
    let bytes = payload.len();
    if bytes > Publication::BYTES_MAX {
        return Err(PublishError::TooLarge { bytes });
    }
    Ok(payload.freeze())
}

/// Without a payload, the message could not be encoded, and all peers miss it.
fn send_to_peers(
    registry: &TopicRegistry,
    routes: &Routes,
    payload: Option<&Bytes>,
    is_meant: &dyn Fn(NodeId) -> bool,
    share: LaneShare,
) -> Publication {
    let mut publication = Publication { nodes: 0, missed: 0 };
    for (&node, &topic) in routes.nodes().iter() {
        if !is_meant(node) {
            continue;
        }
        if payload.is_some_and(|it| registry.sender.send_publication(node, topic, it, share).is_ok()) {
            publication.nodes += 1;
            continue;
        }
        // One node that cannot have it is no reason for the others to miss it.
        publication.missed += 1;
        if registry.sender.note_loss(node, topic) {
            registry.changed.notify_one();
        }
    }
    registry.meters.frames.inc_by(publication.nodes as u64);
    registry.meters.dropped(Dropped::Link).inc_by(publication.missed as u64);
    publication
}
