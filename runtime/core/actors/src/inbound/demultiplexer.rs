//! Passes each arriving frame to its receiver, on the thread of the links.
//! Reads headers, never bodies of messages, and makes one push for each target and batch.
//!
//! What it cannot read is counted and passed over; nothing a peer sends makes it panic.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{SessionId, Timestamp};
use synod_transport::{
    Address, BulkReceiver, CloseReason, Frames, Lane, Link, Peer, PeerName, Receiver, Refusal, Role,
    TransportError, Undelivered,
};
use synod_wire::address::ProtocolId;
use synod_wire::error::{AskError, Cause, Outcome};
use synod_wire::{FrameRow, Head, MANIFEST_BYTES_MAX, Manifest, decode, encode_body};

use super::delivery::{ByTarget, refuse_all};
use super::frame_groups::{FrameGroup, FrameGroups, Peeked};
use super::large_messages::{answered, collect, dead_letter, inner_head, let_go, place, sort, turn_away};
use super::tracked_stream::TrackedStream;
use crate::actor::{ActorWatcher, Core, Reason, Terminated, answer_lookup, enter_watch, leave_watch};
use crate::links::{GREETINGS, Inbox, Links, Quarantine, Session};
use crate::log_throttle::LogThrottle;

/// The receiver of one actor system.
pub(crate) struct Demultiplexer {
    core: Weak<Core>,
    /// By the link's own id: frames of a link may come after another has taken its place.
    sessions: Mutex<BTreeMap<u64, Arc<Session>>>,
    told: Mutex<LinkWarnings>,
}

/// What operators were told of those who are not linked.
#[derive(Default)]
struct LinkWarnings {
    /// By the address that is dialled.
    missed: LogThrottle,
    /// By the address that a stranger came from.
    strangers: LogThrottle,
    /// Until when no other stranger is told of who is refused for the same kind of reason.
    kinds: VecMap<&'static str, Timestamp>,
}

/// How long one refusal stands for all others of its kind: strangers must not fill the disk with the log of a node.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

impl Demultiplexer {
    pub(crate) fn new(core: Weak<Core>) -> Self {
        Self { core, sessions: Mutex::default(), told: Mutex::default() }
    }

    fn known(&self, link: &Arc<dyn Link>) -> Option<(Arc<Core>, Arc<Session>)> {
        Some((self.core.upgrade()?, self.sessions.lock().get(&link.session())?.clone()))
    }
}

impl Receiver for Demultiplexer {
    fn connected(&self, link: Arc<dyn Link>) {
        let Some(core) = self.core.upgrade() else { return };
        let id = link.session();
        let session = Arc::new(Session::new(link));
        self.sessions.lock().insert(id, session.clone());
        let peer = session.peer();
        tracing::info!(node = %core.name(), peer = %peer.name, incarnation = peer.incarnation, "link up");
        core.links.up(&session);
        core.counters.quarantined.set(core.links.quarantined().len() as i64);
        if core.links.is_quarantined(peer) {
            core.warn_of(&peer.name, peer.incarnation);
        }
        // The greeting may have changed since the hello.
        core.greet(&session);
        for manifest in core.catalogue.manifests() {
            core.send(session.clone(), Lane::Control, Head::Announce, encode_body(&manifest));
        }
        // Clients learn from them what this version reads.
        for protocol in core.links.spoken() {
            let manifest = Manifest::of_protocol(protocol.name, protocol.shape);
            core.send(session.clone(), Lane::Control, Head::Announce, encode_body(&manifest));
        }
    }

    fn interrupted(&self, link: &Arc<dyn Link>, reason: &CloseReason) {
        let Some((core, session)) = self.known(link) else { return };
        tracing::info!(node = %core.name(), peer = %session.peer().name, ?reason, "link interrupted");
        core.links.carried(&session);
    }

    fn resumed(&self, link: &Arc<dyn Link>) {
        let Some((core, session)) = self.known(link) else { return };
        tracing::info!(node = %core.name(), peer = %session.peer().name, "link resumed");
        core.links.carried(&session);
    }

    fn returned(&self, link: &Arc<dyn Link>, frames: Frames, known: Undelivered, reason: &CloseReason) {
        let Some((core, session)) = self.known(link) else { return };
        // First, so that whoever hears of it does not try the same way again.
        core.links.down(&session, reason);
        let cause = match reason {
            CloseReason::Restarted => Cause::StaleIncarnation,
            CloseReason::Shutdown
            | CloseReason::Replaced
            | CloseReason::Forgotten
            | CloseReason::Idle
            | CloseReason::Lost(_)
            | CloseReason::GivenUp
            | CloseReason::Violation(_) => Cause::LinkLost,
        };
        let error = match known {
            Undelivered::NeverSent => AskError::not_executed(cause),
            Undelivered::Unacknowledged => AskError::unknown(cause),
        };
        for frame in frames {
            give_back(&core, &session, frame, error);
        }
    }

    fn disconnected(&self, peer: &Peer, session: u64, reason: CloseReason) {
        let gone = self.sessions.lock().remove(&session);
        let (Some(core), Some(gone)) = (self.core.upgrade(), gone) else { return };
        tracing::info!(node = %core.name(), peer = %peer.name, ?reason, "link down");
        core.links.down(&gone, &reason);
        part(&core, &gone);
    }

    fn frames(&self, link: &Arc<dyn Link>, _lane: Lane, frames: Frames) {
        let Some((core, session)) = self.known(link) else { return };
        let mut sorted = ByTarget::default();
        for piece in FrameGroups::of(frames) {
            match piece {
                FrameGroup::Messages(target, row) => take_messages(&core, &session, target, row, &mut sorted),
                FrameGroup::Other(peeked, frame) => take(&core, &session, peeked, frame, &mut sorted),
            }
        }
        sorted.deliver(&core, &session);
    }

    fn datagram(&self, link: &Arc<dyn Link>, mut payload: Bytes) {
        let Some((core, session)) = self.known(link) else { return };
        let inbox = match Head::read(&mut payload) {
            Ok(Head::Protocol(protocol)) => inbox_of(&core.links, &session, protocol),
            Ok(_) | Err(_) => None,
        };
        match inbox {
            Some((inbox, carrier)) => inbox.frame(session.node(), carrier, payload),
            None => core.hostile(&session, "datagram"),
        }
    }

    fn bulk(
        &self,
        link: &Arc<dyn Link>,
        header: Bytes,
        stream: Box<dyn BulkReceiver>,
    ) -> Option<BoxFuture<'static, ()>> {
        let (core, session) = self.known(link)?;
        let mut rest = header;
        match Head::read(&mut rest) {
            Ok(Head::Protocol(protocol)) => match inbox_of(&core.links, &session, protocol) {
                Some((inbox, carrier)) => {
                    let from = session.node();
                    inbox.bulk(from, carrier, rest, Box::new(TrackedStream { core, session, stream }));
                }
                None => core.hostile(&session, "protocol"),
            },
            Ok(Head::Parcel { number, size }) => {
                return Some(collect(core, session, (number, size), rest, stream).boxed());
            }
            Ok(_) => core.hostile(&session, "bulk"),
            Err(error) => core.hostile(&session, error.fault()),
        }
        None
    }

    fn refused(&self, refusal: Refusal) {
        let Some(core) = self.core.upgrade() else { return };
        let (node, now) = (core.name(), core.now());
        let is_dialled = core.links.note_obstacle(&refusal);
        let Refusal { endpoint, expected, error } = &refusal;
        if !is_dialled && self.told.lock().is_strange(endpoint, error, now) {
            tracing::warn!(%node, endpoint, %error, "refused");
        } else if is_dialled && self.told.lock().is_missed(&refusal, now) {
            let (peer, cause) = (expected.as_ref().map(PeerName::as_str), cause(error));
            tracing::warn!(%node, peer, address = endpoint, cause, "cannot reach the peer, trying again");
        } else {
            tracing::debug!(%node, endpoint, %error, "refused");
        }
    }

    fn reached(&self, address: &Address, peer: &PeerName) {
        let Some(core) = self.core.upgrade() else { return };
        core.links.is_reached(&address.endpoint);
        if self.told.lock().missed.clear(&dialled(&address.endpoint, address.name.as_ref())) {
            tracing::info!(node = %core.name(), %peer, address = address.endpoint, "reached the peer");
        }
    }

    fn greeting(&self, peer: &PeerName) -> Vec<u8> {
        let member = self.core.upgrade().filter(|core| core.settings.role == Role::Member);
        member.map(|core| core.greetings.for_peer(peer).to_vec()).unwrap_or_default()
    }

    fn check_greeting(&self, peer: &Peer, at: SocketAddr, greeting: &[u8]) -> Result<(), String> {
        let member = self.core.upgrade().filter(|core| core.settings.role == Role::Member);
        member.map_or(Ok(()), |core| core.greetings.check(core.now(), peer, Some(at), greeting))
    }
}

impl LinkWarnings {
    /// Whether an operator should hear that somebody was refused who came by himself. That a stranger has gone is no fault of anybody.
    fn is_strange(&mut self, endpoint: &str, error: &TransportError, now: Timestamp) -> bool {
        let until = self.kinds.entry(error.kind(), Default::default);
        let is_news = !matches!(error, TransportError::Unreachable(_) | TransportError::Myself)
            && *until <= now
            && self.strangers.is_new(endpoint, error.kind(), now);
        if is_news {
            *until = now.after(REPEAT_INTERVAL);
        }
        is_news
    }

    /// Whether an operator should hear why an address is out of reach. That it is this node's own is no fault.
    fn is_missed(&mut self, refusal: &Refusal, now: Timestamp) -> bool {
        let Refusal { endpoint, expected, error } = refusal;
        *error != TransportError::Myself
            && self.missed.is_new(&dialled(endpoint, expected.as_ref()), &cause(error), now)
    }
}

/// One address may be that of several peers.
fn dialled(endpoint: &str, peer: Option<&PeerName>) -> String {
    format!("{endpoint} {}", peer.map(PeerName::as_str).unwrap_or_default())
}

fn cause(error: &TransportError) -> String {
    match error {
        TransportError::Unreachable(why) => why.clone(),
        error => error.to_string(),
    }
}

/// A frame of this node's that did not get through: its message comes back to whoever sent it.
fn give_back(core: &Core, session: &Session, mut frame: Bytes, error: AskError) {
    match Head::read(&mut frame) {
        Ok(Head::Tell(call)) => dead_letter(core, session, call.message, call.target, error, Some(frame)),
        Ok(Head::Ask(correlation, _)) => {
            session.pending.answer(correlation, Err(error));
        }
        // One that was written may have its place there.
        Ok(Head::Parcel { number, .. }) if error.outcome == Outcome::NotExecuted => {
            session.settle(number, Err(error));
        }
        Ok(returned @ Head::Returned { .. }) => core.strand(session, &returned, Some(frame)),
        // An answer: its asker hears from its own end of the link. Other requests end with the link.
        Ok(_) => {}
        // What could not be encoded, of which its sender knows.
        Err(_) => debug_assert!(frame.is_empty(), "a frame of this node's own"),
    }
}

/// Messages to an actor wait in `sorted`.
fn take_messages(core: &Core, session: &Arc<Session>, target: u64, row: FrameRow, sorted: &mut ByTarget) {
    if core.links.is_quarantined(session.peer()) && is_held(core, target) {
        return refuse_all(core, session, target, row.frames(), Cause::Quarantined);
    }
    sort(core, session, target, row, sorted);
}

/// Whether quarantine holds back what comes for this actor.
fn is_held(core: &Core, target: u64) -> bool {
    core.registry.find(target).map_or(Quarantine::Holds, |mailbox| mailbox.offer.quarantine())
        == Quarantine::Holds
}

/// Whether quarantine holds back a large message. Answers come as small ones do.
fn holds_large(core: &Core, inner: &[u8]) -> bool {
    matches!(inner_head(inner), Some((_, Some(target))) if is_held(core, target))
}

/// Deals with one frame that is no message to an actor; what came before it may wait in `sorted`.
fn take(core: &Core, session: &Arc<Session>, peeked: Peeked, mut frame: Bytes, sorted: &mut ByTarget) {
    // What its sender could not encode.
    if frame.is_empty() {
        return;
    }
    let (head, size) = match peeked {
        Ok(read) => read,
        Err(error) => return core.hostile(session, error.fault()),
    };
    let shut = core.links.is_quarantined(session.peer());
    let body = frame.split_off(size);
    let understood = match head {
        Head::Tell(_) | Head::Ask(..) => unreachable!("these stand in rows"),
        Head::Reply { .. } | Head::Returned { .. } => {
            answered(core, session, head, body);
            true
        }
        Head::Parcel { number, .. } if shut && holds_large(core, &body) => {
            turn_away(core, session, number, &body, Cause::Quarantined)
        }
        Head::Parcel { number, size } => place(core, session, (number, size), &body, sorted),
        Head::Settled { number, refused } => {
            session.settle(number, refused.map_or(Ok(()), Err));
            true
        }
        Head::Cancel { correlation, target } => {
            // The request itself may have come with the same read, or wait for a large message: it is not begun then.
            let is_near = sorted.has(target) || session.arrivals.is_holding();
            cancel(core, session, correlation, target, is_near);
            true
        }
        Head::Credit { target, spent, grant } => session.flows.hear(target, spent, grant),
        Head::Failure { correlation, error } => {
            session.pending.answer(correlation, Err(error));
            true
        }
        Head::Lookup(correlation) => answer_lookup(core, session, correlation, &body),
        Head::Describe(correlation) => match decode::<String>(&body, MANIFEST_BYTES_MAX) {
            Ok(name) => reply(core, session, correlation, encode_body(&core.catalogue.manifest(&name))),
            Err(_) => false,
        },
        // As this node is to those peers, so it is to their watchers.
        Head::Watch(correlation) if shut => be_down(core, session, correlation),
        Head::Watch(correlation) => enter_watch(core, session, correlation, &body),
        Head::Unwatch(correlation) => leave_watch(core, session, correlation, &body),
        Head::Announce => {
            decode::<Manifest>(&body, MANIFEST_BYTES_MAX).is_ok_and(|manifest| learn(core, session, manifest))
        }
        Head::Protocol(protocol) => take_protocol(core, session, protocol, body),
    };
    if !understood {
        core.hostile(session, "body");
    }
}

/// Hands a frame to its protocol; `false` when this node has none of that name.
fn take_protocol(core: &Core, session: &Session, protocol: u64, body: Bytes) -> bool {
    match inbox_of(&core.links, session, protocol) {
        Some((inbox, carrier)) => inbox.frame(session.node(), carrier, body),
        None if ProtocolId(protocol) == ProtocolId::of(GREETINGS) => core.receive_greeting(session, &body),
        None => return false,
    }
    true
}

fn be_down(core: &Core, session: &Arc<Session>, correlation: u64) -> bool {
    let down = Terminated { reason: Reason::NodeDown, incarnation: core.incarnation() };
    core.tell(ActorWatcher::Remote(session.clone(), correlation), down);
    true
}

fn cancel(core: &Core, session: &Arc<Session>, correlation: u64, target: u64, is_near: bool) {
    if is_near || core.registry.find(target).is_ok_and(|mailbox| mailbox.holds(session)) {
        session.cancelled.enter(correlation);
    }
}

fn reply(core: &Core, session: &Arc<Session>, correlation: u64, body: Bytes) -> bool {
    core.send(session.clone(), Lane::Control, Head::Reply { correlation, stream: false }, body);
    true
}

/// Keeps what a peer says of an interface; `false` when it has said too much.
fn learn(core: &Core, session: &Session, manifest: Manifest) -> bool {
    let learned = session.manifests.learn(manifest);
    if !learned {
        core.limit_reached("interfaces");
    }
    learned
}

/// A link is gone: what waited on it fails, and nobody watches over it any longer.
fn part(core: &Core, gone: &Arc<Session>) {
    gone.close();
    let_go(core, gone);
    core.registry
        .unwatch(|watcher| matches!(watcher, ActorWatcher::Remote(session, _) if Arc::ptr_eq(session, gone)));
}

/// Who hears the frames of a protocol, and over which connection they come.
fn inbox_of(links: &Links, session: &Session, protocol: u64) -> Option<(Arc<dyn Inbox>, SessionId)> {
    // A client is no member: its frames never reach a protocol.
    if session.peer().role == Role::Client {
        return None;
    }
    Some((links.inbox(ProtocolId(protocol))?, session.carrier()?))
}
