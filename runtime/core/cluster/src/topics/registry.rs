//! The topics of a node: who subscribes here, and which peers have subscribers.
//!
//! Frames are sent while the table is locked, so that each goes over the connection that it was made for.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::{RwLock, RwLockReadGuard};
use serde::de::DeserializeOwned;
use synod_actors::actor::ActorSystem;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, SessionId};
use synod_transport::LinkError;
use synod_wire::address::stable_hash;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::node::Service;
use crate::topics::error::TopicError;
use crate::topics::fanout::{ErasedFanout, TopicFanout};
use crate::topics::frames::{Notice, TopicFrame};
use crate::topics::interest::{Learned, NAME_BYTES_MAX, Own, TOPICS_MAX, Theirs, TopicNumber, Version};
use crate::topics::meters::TopicMeters;
use crate::topics::peer::{Peer, SubscribedTopic, SubscribedTopics};
use crate::topics::publication_times::PublicationTimes;
use crate::topics::sender::FrameSender;

/// Maximum time that a subscriber waits for the receipts of peers.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(1);

/// The topics of a node.
pub struct TopicRegistry {
    pub(super) system: ActorSystem,
    pub(super) sender: FrameSender,
    pub(super) meters: TopicMeters,
    published: PublicationTimes,
    /// Told when there is something to tell a peer, and at the end.
    pub(super) changed: Arc<Notify>,
    /// Told when `State::ready` changes.
    ready_changed: Notify,
    state: RwLock<State>,
}

/// The nodes with subscribers to one topic, by what they call it.
pub(super) struct Routes(RwLock<VecMap<NodeId, TopicNumber>>);

#[derive(Default)]
struct State {
    own: Own,
    open: BTreeMap<String, OpenTopic>,
    numbers: SubscribedTopics,
    peers: VecMap<NodeId, Peer>,
    /// The subscribers of the topics up to this one wait for no peer.
    ready: TopicNumber,
    has_ended: bool,
}

/// A topic that somebody on this node holds or subscribes to.
struct OpenTopic {
    fanout: Arc<dyn ErasedFanout>,
    routes: Arc<Routes>,
    number: Option<TopicNumber>,
    /// How often it was opened and not closed. Only whoever has it open adds subscribers.
    handles: usize,
    /// Whether a handle was awaited before the first subscriber came. The topic counts as subscribed meanwhile.
    expects_subscriber: bool,
    /// This node's value, or nothing.
    value: Bytes,
}

impl TopicRegistry {
    pub fn new(system: ActorSystem) -> Self {
        Self {
            sender: FrameSender::new(&system),
            meters: TopicMeters::new(system.metrics()),
            system,
            published: PublicationTimes::new(),
            changed: Arc::default(),
            ready_changed: Notify::new(),
            state: RwLock::default(),
        }
    }

    /// The subscribers of a topic here, and the way to those elsewhere. Owed: [`TopicRegistry::close`].
    pub(super) fn open<M: DeserializeOwned + Clone + Send + 'static>(
        &self,
        topic: &str,
    ) -> Result<(Arc<TopicFanout<M>>, Arc<Routes>), TopicError> {
        if topic.is_empty() || topic.len() > NAME_BYTES_MAX {
            return Err(TopicError::Name);
        }
        let mut state = self.state.write();
        if let Some(open) = state.open.get_mut(topic) {
            let fanout = open.fanout.clone().as_any().downcast::<TopicFanout<M>>();
            let fanout = fanout.map_err(|_| TopicError::OtherType(topic.to_owned()))?;
            open.handles += 1;
            return Ok((fanout, open.routes.clone()));
        }
        let place = stable_hash(topic.as_bytes()) as usize;
        let fanout = TopicFanout::<M>::start(&self.system.core, place, self.meters.clone());
        let routes = Arc::new(Routes(RwLock::new(state.routes(topic))));
        let open = OpenTopic {
            fanout: fanout.clone(),
            routes: routes.clone(),
            number: None,
            handles: 1,
            expects_subscriber: false,
            value: Bytes::new(),
        };
        state.open.insert(topic.to_owned(), open);
        Ok((fanout, routes))
    }

    /// Whoever opened a topic lets go of it.
    pub(super) fn close(&self, topic: &str) {
        if let Some(open) = self.state.write().open.get_mut(topic) {
            open.handles -= 1;
        }
        self.settle(topic);
    }

    /// Subscribers of a topic came or went here, or somebody who had it open: without both it ends.
    pub(super) fn settle(&self, topic: &str) {
        let mut state = self.state.write();
        if state.has_ended {
            let fanout = state.open.get(topic).map(|open| open.fanout.clone());
            drop(state);
            // Whoever came after the end hears of it at once.
            if let Some(fanout) = fanout {
                fanout.end();
            }
            return;
        }
        let State { own, open: all, numbers, .. } = &mut *state;
        let Some(open) = all.get_mut(topic) else { return };
        let has_no_subscriber = open.fanout.is_empty();
        open.expects_subscriber &= has_no_subscriber && open.handles > 0;
        let is_empty = has_no_subscriber && !open.expects_subscriber;
        let is_news = open.number.is_some() == is_empty;
        match open.number {
            None if !is_empty => {
                let number = own.begin(topic);
                open.number = Some(number);
                numbers
                    .insert(number, SubscribedTopic { fanout: open.fanout.clone(), since: Instant::now() });
            }
            Some(number) if is_empty => {
                own.end(topic);
                open.number = None;
                open.fanout.peer_values().clear();
                numbers.remove(&number);
            }
            Some(_) | None => {}
        }
        let is_unused = is_empty && open.handles == 0 && open.value.is_empty();
        let ended = if is_unused { all.remove(topic) } else { None };
        if is_news {
            // Not left to a task: the notice should leave before the request that makes a peer publish.
            self.send_or_defer(&mut state);
        }
        // Messages may go with it, whose own code must not find the registry locked.
        drop(state);
        drop(ended);
    }

    /// Subscribes this node to an open topic until its first subscriber comes, or its last handle goes.
    pub(super) fn expect_subscriber(&self, topic: &str) {
        if let Some(open) = self.state.write().open.get_mut(topic) {
            open.expects_subscriber = true;
        }
        self.settle(topic);
    }

    /// Completes when each connected peer has confirmed this node's subscription, or is overdue.
    pub(super) fn ready(self: Arc<Self>, topic: &str) -> BoxFuture<'static, ()> {
        let number = self.state.read().open.get(topic).and_then(|open| open.number).unwrap_or_default();
        Box::pin(async move {
            let confirmed: BoxFuture<'_, ()> = Box::pin(async {
                loop {
                    let changed = self.ready_changed.notified();
                    if self.is_ready(number) {
                        return;
                    }
                    changed.await;
                }
            });
            if timeout(RECEIPT_TIMEOUT, confirmed).await.is_err() {
                self.stop_waiting(number);
            }
        })
    }

    /// Call it for each publication, before you read the topic's routes.
    pub(super) fn note_publication(&self, topic: &str) {
        self.published.note(topic, self.sender.now());
    }

    /// Replaces this node's value for an open topic, and sends it to the peers with subscribers.
    pub(super) fn set_value(&self, topic: &str, value: Bytes) {
        let mut state = self.state.write();
        for peer in state.peers.values_mut() {
            if let Some(number) = peer.theirs.number(topic) {
                peer.values.insert(number, value.clone());
            }
        }
        if let Some(open) = state.open.get_mut(topic) {
            open.value = value;
        }
        self.send_or_defer(&mut state);
    }

    /// A connection to a peer came up: it knows nothing.
    pub fn meet(&self, peer: NodeId, session: SessionId) {
        let mut state = self.state.write();
        let fresh = Peer::new(session, &state.own);
        if let Some(before) = state.peers.insert(peer, fresh) {
            state.end_connection(peer, &before);
        }
        drop(state);
        self.changed.notify_one();
    }

    /// The registry began to listen: what peers over connections that are up have said is lost, and they are asked for the whole.
    pub fn miss_what_was_said(&self) {
        self.state.write().peers.values_mut().for_each(|peer| peer.has_gap = true);
        self.changed.notify_one();
    }

    /// A connection to a peer went down.
    pub fn part(&self, peer: NodeId, session: SessionId) {
        let mut state = self.state.write();
        if state.peers.get(&peer).is_some_and(|known| known.session == session)
            && let Some(gone) = state.peers.remove(&peer)
        {
            state.end_connection(peer, &gone);
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Hears what a peer says.
    pub fn hear(&self, from: NodeId, session: SessionId, frame: Bytes) {
        match TopicFrame::read(frame) {
            Some(TopicFrame::Publication(number, payload)) => self.receive(from, number, payload),
            Some(TopicFrame::Notice(notice)) => self.learn(from, session, &notice),
            Some(TopicFrame::Again) => {
                if let Some(peer) = self.state.write().peers.get_mut(&from) {
                    peer.told = Version(0);
                }
                self.changed.notify_one();
            }
            Some(TopicFrame::Receipt(upto, quiet)) => self.confirm(from, session, upto, quiet),
            Some(TopicFrame::Lost(number)) => {
                if let Some(SubscribedTopic { fanout, .. }) = self.state.read().numbers.get(&number) {
                    fanout.note_gap();
                }
            }
            Some(TopicFrame::Value(number, value)) => {
                let state = self.state.read();
                if state.peers.get(&from).is_some_and(|peer| peer.session == session)
                    && let Some(SubscribedTopic { fanout, .. }) = state.numbers.get(&number)
                {
                    fanout.peer_values().set(from, &value);
                }
            }
            None => {
                let peer = self.sender.courier.name_of(from);
                tracing::warn!(node = %self.system.name(), peer, "a frame about topics was not understood");
            }
        }
    }

    /// Sends what is due to all peers. Returns `false` if a link had no room.
    pub fn retry(&self) -> bool {
        self.send_due(&mut self.state.write())
    }

    fn send_or_defer(&self, state: &mut State) {
        if !self.send_due(state) {
            self.changed.notify_one();
        }
    }

    /// As [`TopicRegistry::retry`]. It also wakes the subscribers that no longer have to wait.
    fn send_due(&self, state: &mut State) -> bool {
        let mut is_done = true;
        let mut known = state.own.version();
        let mut ready = TopicNumber(u64::MAX);
        for (&node, peer) in &mut state.peers {
            match peer.send_due(node, &state.own, &self.sender) {
                Ok(()) if peer.told < state.own.version() => self.changed.notify_one(),
                // The registry hears that it is gone, and is told when there is another.
                Ok(()) | Err(LinkError::Closed | LinkError::Broken(_)) => {}
                Err(LinkError::Full) => is_done = false,
                // No link refuses so little. One that does costs that peer its topics, not everybody theirs.
                Err(error @ LinkError::TooLarge { .. }) => {
                    let peer = self.sender.courier.name_of(node);
                    tracing::warn!(peer, %error, "a peer cannot be told of subscribers here");
                }
            }
            known = known.min(peer.told);
            ready = ready.min(peer.confirmed.max(peer.overdue));
        }
        state.own.forget(known);
        if state.ready != ready {
            state.ready = ready;
            self.ready_changed.notify_waiters();
        }
        is_done
    }

    fn is_ready(&self, number: TopicNumber) -> bool {
        number <= self.state.read().ready
    }

    /// Releases all subscribers that wait for the peers that have not confirmed this topic.
    fn stop_waiting(&self, number: TopicNumber) {
        let mut state = self.state.write();
        let last = state.own.last();
        for peer in state.peers.values_mut() {
            if peer.confirmed < number {
                peer.overdue = last;
            }
        }
        self.send_or_defer(&mut state);
    }

    fn receive(&self, from: NodeId, number: TopicNumber, payload: Bytes) {
        let state = self.state.read();
        // It may have been sent before the peer heard that the last subscriber has gone.
        let Some(SubscribedTopic { fanout, .. }) = state.numbers.get(&number) else { return };
        // It has overtaken the receipt, and must not overtake a gap that the receipt may show.
        if state.peers.get(&from).is_some_and(|peer| peer.confirmed < number) {
            fanout.note_gap();
        }
        fanout.offer(payload);
    }

    fn confirm(&self, from: NodeId, session: SessionId, upto: TopicNumber, quiet: Duration) {
        let state = &mut *self.state.write();
        let Some(peer) = state.peers.get_mut(&from).filter(|peer| peer.session == session) else { return };
        peer.confirm(upto, quiet, &state.numbers);
        self.send_or_defer(state);
    }

    fn learn(&self, from: NodeId, session: SessionId, notice: &Notice) {
        let mut guard = self.state.write();
        let state = &mut *guard;
        let Some(peer) = state.peers.get_mut(&from).filter(|peer| peer.session == session) else { return };
        // The whole takes the place of all that was known.
        let before = if notice.base == Version(0) { mem::take(&mut peer.theirs) } else { Theirs::default() };
        let learned = peer.theirs.learn(notice.base, notice.version, &notice.changes);
        peer.has_gap |= learned == Learned::Gap;
        for change in &notice.changes {
            let Some(number) = peer.theirs.number(&change.topic) else { continue };
            peer.receipt = peer.receipt.max(Some(number));
            if let Some(open) = state.open.get(&change.topic)
                && !open.value.is_empty()
            {
                peer.values.insert(number, open.value.clone());
            }
        }
        let changed = notice.changes.iter().map(|change| change.topic.as_str());
        state.reroute(from, before.topics().chain(changed));
        let peer = state.peers.get_mut(&from).expect("the table is still locked");
        for change in notice.changes.iter().filter(|change| change.number.is_some()) {
            peer.last_unsent = peer.last_unsent.max(self.published.last(&change.topic));
        }
        self.send_or_defer(state);
        drop(guard);
        if learned == Learned::Cut {
            let peer = self.sender.courier.name_of(from);
            tracing::warn!(
                node = %self.system.name(), peer, remembered = TOPICS_MAX,
                "it subscribes to more topics than are remembered: what is published to the others does not reach it"
            );
        }
    }
}

impl State {
    /// The peers with subscribers to a topic.
    fn routes(&self, topic: &str) -> VecMap<NodeId, TopicNumber> {
        let peers = self.peers.iter();
        peers.filter_map(|(&node, peer)| Some((node, peer.theirs.number(topic)?))).collect()
    }

    /// The peer's subscriptions and values end with the connection, and publications may have been on their way.
    fn end_connection(&self, node: NodeId, peer: &Peer) {
        self.reroute(node, peer.theirs.topics());
        for SubscribedTopic { fanout, .. } in self.numbers.values() {
            fanout.note_gap();
            fanout.peer_values().set(node, &[]);
        }
    }

    /// What a peer has subscribers for has changed among these topics, and in no other.
    fn reroute<'a>(&self, peer: NodeId, topics: impl Iterator<Item = &'a str>) {
        let theirs = self.peers.get(&peer).map(|peer| &peer.theirs);
        for topic in topics {
            let Some(open) = self.open.get(topic) else { continue };
            let mut routes = open.routes.0.write();
            match theirs.and_then(|theirs| theirs.number(topic)) {
                Some(number) => routes.insert(peer, number),
                None => routes.remove(&peer),
            };
            debug_assert_eq!(*routes, self.routes(topic), "{topic}");
        }
    }
}

impl Routes {
    /// The nodes with subscribers.
    pub(super) fn nodes(&self) -> RwLockReadGuard<'_, VecMap<NodeId, TopicNumber>> {
        self.0.read()
    }
}

impl Service for TopicRegistry {
    /// Every subscription ends, whoever still holds something of the node.
    fn end(&self) {
        let mut state = self.state.write();
        state.has_ended = true;
        let fanouts: Vec<Arc<dyn ErasedFanout>> =
            state.open.values().map(|open| open.fanout.clone()).collect();
        drop(state);
        fanouts.iter().for_each(|fanout| fanout.end());
    }
}

impl Drop for TopicRegistry {
    fn drop(&mut self) {
        self.changed.notify_one();
    }
}
