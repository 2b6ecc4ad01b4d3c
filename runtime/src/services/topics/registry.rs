//! The topics of a node: who subscribes here, and which peers have subscribers.
//!
//! A table. What it has to tell peers it gives to whoever asks; it sends nothing itself.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard};
use serde::de::DeserializeOwned;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, SessionId};
use tokio::sync::Notify;

use crate::actor::ActorSystem;
use crate::address::stable_hash;
use crate::cluster::Courier;
use crate::node::Service;
use crate::services::topics::error::TopicError;
use crate::services::topics::fanout::{ErasedFanout, TopicFanout};
use crate::services::topics::frames::{Notice, TopicFrame};
use crate::services::topics::interest::{
    Learned, NAME_BYTES_MAX, Own, TOPICS_MAX, Theirs, TopicNumber, Version,
};
use crate::services::topics::meters::TopicMeters;

/// The topics of a node.
pub(crate) struct TopicRegistry {
    pub(super) system: ActorSystem,
    courier: Arc<dyn Courier>,
    pub(super) meters: TopicMeters,
    /// Told when there is something to tell a peer, and at the end.
    pub(super) changed: Arc<Notify>,
    state: RwLock<State>,
}

/// The nodes with subscribers to one topic, by what they call it.
pub(super) struct Routes(RwLock<VecMap<NodeId, TopicNumber>>);

#[derive(Default)]
struct State {
    own: Own,
    open: BTreeMap<String, OpenTopic>,
    /// The topics with subscribers here.
    numbers: BTreeMap<TopicNumber, Arc<dyn ErasedFanout>>,
    peers: VecMap<NodeId, Peer>,
    has_ended: bool,
}

/// A topic that somebody on this node holds or subscribes to.
struct OpenTopic {
    fanout: Arc<dyn ErasedFanout>,
    routes: Arc<Routes>,
    number: Option<TopicNumber>,
    /// How often it was opened and not closed. Only whoever has it open adds subscribers.
    handles: usize,
}

/// A peer over one connection.
struct Peer {
    session: SessionId,
    told: Version,
    theirs: Theirs,
    /// Whether it has to tell the whole.
    has_gap: bool,
}

/// Something to be told to a peer over one connection.
pub(super) struct PeerFrame {
    pub(super) to: NodeId,
    session: SessionId,
    pub(super) word: TopicFrame,
}

/// How many changes one notice tells.
const CHANGES_MAX: usize = 512;

impl TopicRegistry {
    pub(super) fn new(system: ActorSystem) -> Self {
        let meters = TopicMeters::new(system.metrics());
        let courier = system.courier();
        Self { system, courier, meters, changed: Arc::default(), state: RwLock::default() }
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
        let open = OpenTopic { fanout: fanout.clone(), routes: routes.clone(), number: None, handles: 1 };
        state.open.insert(topic.to_owned(), open);
        Ok((fanout, routes))
    }

    /// The way to peers.
    pub(super) fn courier(&self) -> &dyn Courier {
        &*self.courier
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
        let is_empty = open.fanout.is_empty();
        let is_news = open.number.is_some() == is_empty;
        match open.number {
            None if !is_empty => {
                let number = own.begin(topic);
                open.number = Some(number);
                numbers.insert(number, open.fanout.clone());
            }
            Some(number) if is_empty => {
                own.end(topic);
                open.number = None;
                numbers.remove(&number);
            }
            Some(_) | None => {}
        }
        let ended = if is_empty && open.handles == 0 { all.remove(topic) } else { None };
        // Messages may go with it, whose own code must not find the registry locked.
        drop(state);
        drop(ended);
        if is_news {
            self.changed.notify_one();
        }
    }

    /// A connection to a peer came up: it knows nothing.
    pub(super) fn meet(&self, peer: NodeId, session: SessionId) {
        let fresh = Peer { session, told: Version(0), theirs: Theirs::default(), has_gap: false };
        let mut state = self.state.write();
        if let Some(before) = state.peers.insert(peer, fresh) {
            state.reroute(peer, before.theirs.topics());
        }
        drop(state);
        self.changed.notify_one();
    }

    /// The registry began to listen: what peers over connections that are up have said is lost, and they are asked for the whole.
    pub(super) fn miss_what_was_said(&self) {
        self.state.write().peers.values_mut().for_each(|peer| peer.has_gap = true);
        self.changed.notify_one();
    }

    /// A connection to a peer went down.
    pub(super) fn part(&self, peer: NodeId, session: SessionId) {
        let mut state = self.state.write();
        if state.peers.get(&peer).is_some_and(|known| known.session == session)
            && let Some(gone) = state.peers.remove(&peer)
        {
            state.reroute(peer, gone.theirs.topics());
        }
    }

    /// Hears what a peer says.
    pub(super) fn hear(&self, from: NodeId, session: SessionId, frame: Bytes) {
        match TopicFrame::read(frame) {
            Some(TopicFrame::Publication(number, payload)) => {
                let fanout = self.state.read().numbers.get(&number).cloned();
                // It may have been sent before the peer heard that the last subscriber has gone.
                if let Some(fanout) = fanout {
                    fanout.offer(payload);
                }
            }
            Some(TopicFrame::Notice(notice)) => self.learn(from, session, &notice),
            Some(TopicFrame::Again) => {
                if let Some(peer) = self.state.write().peers.get_mut(&from) {
                    peer.told = Version(0);
                }
                self.changed.notify_one();
            }
            None => {
                let peer = self.courier().name_of(from);
                tracing::warn!(node = %self.system.name(), peer, "a frame about topics was not understood");
            }
        }
    }

    /// What is to be told to peers now.
    pub(super) fn pending_frames(&self) -> Vec<PeerFrame> {
        let mut state = self.state.write();
        let known = state.peers.values().map(|peer| peer.told).min().unwrap_or(state.own.version());
        state.own.forget(known);
        let mut pending_frames = Vec::new();
        for (&to, peer) in &state.peers {
            let session = peer.session;
            if peer.has_gap {
                pending_frames.push(PeerFrame { to, session, word: TopicFrame::Again });
            }
            let base = peer.told;
            if base < state.own.version() {
                let (version, changes) = state.own.since(base, CHANGES_MAX);
                let word = TopicFrame::Notice(Notice { base, version, changes });
                pending_frames.push(PeerFrame { to, session, word });
            }
        }
        pending_frames
    }

    /// A peer was told.
    pub(super) fn told(&self, outgoing: &PeerFrame) {
        let mut state = self.state.write();
        let peer = state.peers.get_mut(&outgoing.to).filter(|peer| peer.session == outgoing.session);
        match (&outgoing.word, peer) {
            (TopicFrame::Again, Some(peer)) => peer.has_gap = false,
            (TopicFrame::Notice(notice), Some(peer)) if peer.told == notice.base => {
                peer.told = notice.version
            }
            // It has asked for the whole meanwhile, or has another connection.
            (TopicFrame::Notice(_) | TopicFrame::Again | TopicFrame::Publication(..), _) => {}
        }
    }

    fn learn(&self, from: NodeId, session: SessionId, notice: &Notice) {
        let mut state = self.state.write();
        let Some(peer) = state.peers.get_mut(&from).filter(|peer| peer.session == session) else { return };
        // The whole takes the place of all that was known.
        let before = if notice.base == Version(0) { mem::take(&mut peer.theirs) } else { Theirs::default() };
        let learned = peer.theirs.learn(notice.base, notice.version, &notice.changes);
        peer.has_gap |= learned == Learned::Gap;
        let changed = notice.changes.iter().map(|change| change.topic.as_str());
        state.reroute(from, before.topics().chain(changed));
        drop(state);
        match learned {
            Learned::Well => {}
            Learned::Gap => self.changed.notify_one(),
            Learned::Cut => {
                let peer = self.courier().name_of(from);
                tracing::warn!(
                    node = %self.system.name(), peer, remembered = TOPICS_MAX,
                    "it subscribes to more topics than are remembered: what is published to the others does not reach it"
                );
            }
        }
    }
}

impl State {
    /// The peers with subscribers to a topic.
    fn routes(&self, topic: &str) -> VecMap<NodeId, TopicNumber> {
        let peers = self.peers.iter();
        peers.filter_map(|(&node, peer)| Some((node, peer.theirs.number(topic)?))).collect()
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
