//! Requests between the Redis listeners of a cluster: the delivery of messages, and the position of a scan.
//!
//! A message goes to every listener, and `PUBLISH` waits for their counts. So a confirmed subscription needs no announcement, and a publisher is no
//! faster than the links. Nodes without a listener that answers get the message through the channel's topic, without these promises.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use synod::actor;
use synod::internal::wire::address::node_id;
use synod::node::{Node, Service};
use synod::protocols::NodeId;
use synod::protocols::vec_map::VecMap;
use synod::transport::PeerName;
use synod_http::internal::spawn_boxed;
use tokio::time::{sleep, timeout};

use crate::cursors::{self, Cursors};
use crate::protocol::refusal::Refusal;
use crate::protocol::reply::Message;
use crate::pubsub::subscribers::LocalSubscribers;

/// How long another listener may take. After that it counts as absent until it answers again.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How often members without a known listener are asked for one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// So many bytes of messages go into one request, unless one message has more.
const BATCH_BYTES: usize = 512 << 10;

/// The channels and cursors of a node. Its listeners share one.
pub(crate) struct Broker {
    pub(crate) local_subscribers: LocalSubscribers,
    pub(crate) cursors: Cursors,
    node: Node,
    own: Mutex<Option<ListenerRef>>,
    /// The linked members that were asked for their listener.
    peers: Mutex<VecMap<PeerName, Option<ListenerRef>>>,
}

/// Lets a second listener of the node find the broker.
#[derive(Default)]
struct Shared(Mutex<Weak<Broker>>);

impl Service for Shared {}

/// The actor that other nodes ask.
pub(crate) struct Listener(Weak<Broker>);

#[actor("synod.redis")]
impl Listener {
    /// Delivers messages to this node's subscribers, and counts them for each.
    pub(crate) fn deliver(&self, messages: Vec<(String, Bytes)>) -> Vec<u64> {
        let Some(broker) = self.0.upgrade() else { return Vec::new() };
        let deliver = |(name, message): (String, Bytes)| {
            // A slice would keep the whole request while a subscriber is slow.
            let message = (name, Bytes::copy_from_slice(&message));
            if let Ok(topic) = broker.local_subscribers.topic(&message.0) {
                // It goes to no other node, so it cannot fail.
                let _ = topic.relay(message.1.clone(), |_| false);
            }
            broker.local_subscribers.deliver(&message) as u64
        };
        messages.into_iter().map(deliver).collect()
    }

    /// Tells this node of another listener.
    pub(crate) fn introduce(&self, other: ListenerRef) {
        if let Some(broker) = self.0.upgrade() {
            broker.peers.lock().insert(other.node().clone(), Some(other));
        }
    }

    /// The place of a cursor that this node has issued.
    pub(crate) fn place(&self, cursor: u64) -> Option<String> {
        self.0.upgrade()?.cursors.place(cursor)
    }
}

impl Broker {
    /// The broker of a node. The listeners that are linked know it by then.
    pub(crate) async fn of(node: &Node) -> Arc<Self> {
        if node.service::<Shared>().is_none() {
            node.add_service(Arc::new(Shared::default()));
        }
        let shared = node.service::<Shared>().unwrap_or_default();
        if let Some(broker) = shared.0.lock().upgrade() {
            return broker;
        }
        let broker = Arc::new(Self {
            local_subscribers: LocalSubscribers::new(node.clone()),
            cursors: Cursors::new(node.name()),
            node: node.clone(),
            own: Mutex::default(),
            peers: Mutex::default(),
        });
        let weak = Arc::downgrade(&broker);
        *shared.0.lock() = weak.clone();
        broker.discover().await;
        spawn_boxed(async move {
            loop {
                sleep(POLL_INTERVAL).await;
                let Some(broker) = weak.upgrade() else { return };
                broker.discover().await;
            }
        });
        broker
    }

    /// Publishes messages in their order. Returns for each how many subscriptions it met.
    pub(crate) async fn publish(&self, messages: &[Message]) -> Vec<Result<usize, Refusal>> {
        let mut counts = Vec::with_capacity(messages.len());
        while let rest @ [_, ..] = &messages[counts.len()..] {
            let mut bytes = 0;
            let fits = |(name, message): &&Message| {
                bytes += name.len() + message.len();
                bytes <= BATCH_BYTES
            };
            let length = rest.iter().take_while(fits).count().max(1);
            counts.extend(self.publish_batch(&rest[..length]).await);
        }
        // Subscribers on this thread have their turn before the next burst.
        tokio::task::yield_now().await;
        counts
    }

    /// The place of a cursor, whichever node has issued it.
    pub(crate) async fn place(&self, cursor: u64) -> Option<String> {
        if let Some(place) = self.cursors.place(cursor) {
            return Some(place);
        }
        for listener in self.listeners().await.iter().filter(|it| cursors::is_of(cursor, it.node())) {
            if let Ok(Some(place)) = listener.place(cursor).deadline(TIMEOUT).await {
                return Some(place);
            }
        }
        None
    }

    /// The listeners of the linked members. Each of them knows this one.
    pub(crate) async fn listeners(&self) -> Vec<ListenerRef> {
        self.ask_members(|known| known.is_none()).await;
        self.peers.lock().values().flatten().cloned().collect()
    }

    async fn publish_batch(&self, messages: &[Message]) -> Vec<Result<usize, Refusal>> {
        let listeners = self.listeners().await;
        let served: BTreeSet<NodeId> = listeners.iter().map(|listener| node_id(listener.node())).collect();
        let mut counts: Vec<_> = messages.iter().map(|message| self.publish_here(message, &served)).collect();
        let ask =
            |listener: &ListenerRef| listener.deliver(messages.to_vec()).deadline(TIMEOUT).into_future();
        for (listener, answer) in listeners.iter().zip(join_all(listeners.iter().map(ask)).await) {
            match answer {
                Ok(theirs) => counts.iter_mut().zip(theirs).for_each(|(sum, count)| {
                    *sum = sum.clone().map(|sum| sum.saturating_add(count as usize));
                }),
                Err(error) => {
                    tracing::warn!(peer = %listener.node(), %error, "its Redis subscribers may have missed messages");
                    // A process that has started since has introduced itself.
                    if let Some(known) = self.peers.lock().get_mut(listener.node()) {
                        known.take_if(|known| known == listener);
                    }
                }
            }
        }
        counts
    }

    /// Delivers a message to this node's subscribers, and to the topics of the nodes that are not `served`. Each of those counts once.
    fn publish_here(&self, message: &Message, served: &BTreeSet<NodeId>) -> Result<usize, Refusal> {
        let (count, is_meant) = (self.local_subscribers.deliver(message), |node| !served.contains(&node));
        let refused = |error| Refusal::new(format!("ERR {error}"));
        let channel =
            self.local_subscribers.topic(&message.0)?.relay(message.1.clone(), is_meant).map_err(refused)?;
        let patterns = self.local_subscribers.topic("")?.relay(message.clone(), is_meant).map_err(refused)?;
        Ok(count + channel.nodes + patterns.nodes)
    }

    /// Starts the actor, and looks for the listeners that were not found before.
    async fn discover(self: &Arc<Self>) {
        if self.own.lock().is_none() {
            let (weak, name) = (Arc::downgrade(self), name_on(self.node.name()));
            // The actor of a listener that has just stopped may still have the name.
            if self.node.spawn(name.clone(), move || Listener(weak.clone())).await.is_ok() {
                let own = self.node.system().lookup_on(self.node.name().as_str(), &name).await;
                *self.own.lock() = own.map(ListenerRef::from);
            }
        }
        self.ask_members(|known| !matches!(known, Some(Some(_)))).await;
    }

    /// Introduces this listener to the linked members whose entry `is_meant` accepts.
    async fn ask_members(&self, is_meant: impl Fn(Option<&Option<ListenerRef>>) -> bool) {
        let mut members = self.node.system().members();
        {
            let mut peers = self.peers.lock();
            peers.retain(|name, _| members.contains(name));
            members.retain(|name| name != self.node.name() && is_meant(peers.get(name)));
        }
        let Some(own) = self.own.lock().clone().filter(|_| !members.is_empty()) else { return };
        let meet = async |member: &PeerName| {
            let found = self.node.system().lookup_on(member.as_str(), &name_on(member)).await;
            let listener = ListenerRef::from(found?);
            listener.introduce(own.clone()).deadline(TIMEOUT).await.ok().map(|()| listener)
        };
        let found = join_all(members.iter().map(|member| timeout(TIMEOUT, meet(member)))).await;
        let mut peers = self.peers.lock();
        for (member, listener) in members.iter().zip(found) {
            let known = peers.entry(member.clone(), Default::default);
            *known = listener.ok().flatten().or(known.take());
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if let Some(own) = self.own.get_mut() {
            // It has stopped already if the node has.
            let _ = self.node.system().stop(own);
        }
    }
}

fn name_on(node: &PeerName) -> String {
    format!("synod/redis/{node}")
}
