//! One link as this node uses it: what waits for answers on it, what the peer serves, and how frames get onto it. It outlives the
//! connections that carry it.
//!
//! Decides nothing about actors; who may send what is settled before.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use synod_protocols::{NodeId, SessionId};
use synod_transport::{FrameWriter, Lane, Link, LinkError, Peer};
use synod_wire::address::node_id;
use synod_wire::error::{AskError, Cause};
use synod_wire::{Gathered, Head, Load, Unwritten};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::flow_control::flow::{Flow, Flows};
use super::flow_control::open_accounts::OpenAccounts;
use super::flow_control::quota::PeerQuotas;
use super::frame_body::{put, put_gathered};
use super::large_messages::incoming::IncomingParcels;
use super::large_messages::outgoing::{OutgoingParcels, Parcel, ParcelResult};
use super::manifests::Manifests;
use super::requests::cancelled::Cancelled;
use super::requests::pending::PendingRequests;
use super::send_error::{LinkSendError, Unsent};

/// How much of a large message is handed to the transport at once, in bytes.
const CHUNK: usize = 256 << 10;
/// How long to wait before a large message is sent once more over the same connection.
const PAUSE: Duration = Duration::from_secs(1);
/// How many answers wait for room on one link; a peer that reads as little as this asks too much.
const WAITING_MAX: usize = 1 << 16;

/// Writes what a frame says behind its head.
type BodyWriter<'a> = &'a mut dyn FnMut(&mut FrameWriter) -> Result<(), Unwritten>;

/// How a frame gets into its lane; gives whether it is the first that stays there.
type Enqueue = fn(&Session, Lane, &mut dyn FnMut(&mut FrameWriter)) -> Result<bool, LinkError>;

/// One link to one incarnation of one peer.
pub struct Session {
    link: Arc<dyn Link>,
    node: NodeId,
    pub(crate) pending: PendingRequests,
    /// Large messages on their way out.
    pub(crate) parcels: OutgoingParcels,
    /// Large messages on their way in, and what waits for them.
    pub(crate) arrivals: IncomingParcels,
    /// What may still be sent to each of the peer's actors.
    pub(crate) flows: Flows,
    /// This node's actors whose mailboxes keep account of the peer.
    pub(crate) open_accounts: OpenAccounts,
    pub(crate) cancelled: Cancelled,
    /// What the peer serves.
    pub(crate) manifests: Manifests,
    /// What the peer makes this node keep.
    pub(crate) shares: PeerQuotas,
    /// Replies that wait behind a barrier.
    pub(super) held_replies: Mutex<Vec<(Head, Bytes)>>,
    /// Answers that wait for room in their lane.
    waiting: AtomicUsize,
    /// The connection that carries the link, as machines have been told; 0 for none.
    carrier: AtomicU64,
    /// Told when another connection carries it.
    moved: Notify,
}

impl Session {
    pub(crate) fn new(link: Arc<dyn Link>) -> Self {
        let node = node_id(&link.peer().name);
        Self {
            link,
            node,
            pending: PendingRequests::default(),
            parcels: OutgoingParcels::default(),
            arrivals: IncomingParcels::default(),
            flows: Flows::default(),
            open_accounts: OpenAccounts::default(),
            cancelled: Cancelled::default(),
            manifests: Manifests::default(),
            shares: PeerQuotas::default(),
            held_replies: Mutex::default(),
            waiting: AtomicUsize::new(0),
            carrier: AtomicU64::new(0),
            moved: Notify::new(),
        }
    }

    /// What machines call the connection that carries the link: what went over another one may be lost. `None` while there is none.
    pub fn carrier(&self) -> Option<SessionId> {
        Some(self.carrier.load(Ordering::Acquire)).filter(|number| *number != 0).map(SessionId)
    }

    /// Another connection carries the link, or none; gives the one before.
    pub(crate) fn set_carrier(&self, number: Option<u64>) -> Option<SessionId> {
        let before = self.carrier.swap(number.unwrap_or(0), Ordering::AcqRel);
        self.moved.notify_waiters();
        Some(before).filter(|number| *number != 0).map(SessionId)
    }

    pub fn peer(&self) -> &Peer {
        self.link.peer()
    }

    pub fn node(&self) -> NodeId {
        self.node
    }

    pub fn link(&self) -> &Arc<dyn Link> {
        &self.link
    }

    /// Appends one frame to a lane.
    pub(crate) fn send(&self, lane: Lane, head: &Head, body: BodyWriter<'_>) -> Result<(), LinkSendError> {
        self.send_charged(Session::leaves, lane, head, body, &mut |_| {})
            .map(drop)
            .map_err(|(error, _)| error)
    }

    /// Appends one frame that leaves with those that follow it: see [`Link::hold`].
    pub(crate) fn hold(&self, lane: Lane, head: &Head, body: BodyWriter<'_>) -> Result<(), LinkSendError> {
        self.send_charged(Session::stays, lane, head, body, &mut |_| {}).map(drop).map_err(|(error, _)| error)
    }

    /// Appends one frame to a lane that is counted against its target's window, whether that has room or not.
    pub(crate) fn send_in(
        &self,
        flow: &Flow,
        lane: Lane,
        head: &Head,
        body: BodyWriter<'_>,
    ) -> Result<(), LinkSendError> {
        self.charged_to(flow, Session::leaves, lane, head, body).map(drop)
    }

    /// The same for one that leaves with those that follow it; gives whether it is the first that stays: see [`Link::hold`].
    pub(crate) fn hold_in(
        &self,
        flow: &Flow,
        lane: Lane,
        head: &Head,
        body: BodyWriter<'_>,
    ) -> Result<bool, LinkSendError> {
        self.charged_to(flow, Session::stays, lane, head, body)
    }

    fn charged_to(
        &self,
        flow: &Flow,
        way: Enqueue,
        lane: Lane,
        head: &Head,
        body: BodyWriter<'_>,
    ) -> Result<bool, LinkSendError> {
        let sent = self.send_charged(way, lane, head, body, &mut |load| flow.charge(load));
        sent.map_err(|(error, charged)| {
            flow.release(charged);
            error
        })
    }

    fn leaves(&self, lane: Lane, encode: &mut dyn FnMut(&mut FrameWriter)) -> Result<bool, LinkError> {
        self.link.send(lane, encode).map(|()| false)
    }

    fn stays(&self, lane: Lane, encode: &mut dyn FnMut(&mut FrameWriter)) -> Result<bool, LinkError> {
        self.link.hold(lane, encode)
    }

    /// Appends one frame; `charge` is told its load before anybody else can see it. With the error comes what was charged.
    fn send_charged(
        &self,
        way: Enqueue,
        lane: Lane,
        head: &Head,
        body: BodyWriter<'_>,
        charge: &mut dyn FnMut(Load),
    ) -> Result<bool, (LinkSendError, Load)> {
        let (mut unwritten, mut load) = (None, Load::default());
        let sent = way(self, lane, &mut |out| {
            head.write(out.buffer());
            if let Err(error) = body(out) {
                unwritten = Some(error);
                // The frame stays as an empty one, which every receiver passes over.
                out.clear();
            } else {
                load = Load::of(out.written());
                charge(load);
            }
        });
        let error = match sent {
            Ok(first) => match unwritten {
                None => return Ok(first),
                Some(Unwritten::TooLarge) => LinkSendError::TooLarge,
                Some(Unwritten::Refused(_)) => LinkSendError::Encode,
            },
            Err(LinkError::Full) => LinkSendError::Full,
            Err(LinkError::TooLarge { .. }) => LinkSendError::TooLarge,
            Err(LinkError::Closed | LinkError::Broken(_)) => LinkSendError::Closed,
        };
        Err((error, load))
    }

    /// Appends one frame with a ready body, waiting for room in the lane; goes as a large message when it is too large for a frame.
    pub(crate) async fn send_or_wait(
        &self,
        lane: Lane,
        head: &Head,
        body: impl Into<Gathered>,
    ) -> Result<(), LinkSendError> {
        let body = body.into();
        loop {
            match self.send(lane, head, &mut |out| put_gathered(&body, out)) {
                Err(LinkSendError::Full) => self.link.ready(lane).await.map_err(|_| LinkSendError::Closed)?,
                Err(LinkSendError::TooLarge) => {
                    let parcel = self.place(lane, head, body.len(), usize::MAX).await?;
                    return match self.carry(parcel, body).await {
                        Err(AskError { cause: Cause::LinkLost | Cause::StaleIncarnation, .. }) => {
                            Err(LinkSendError::Closed)
                        }
                        // A peer that does not take it has reported that.
                        Ok(()) | Err(_) => Ok(()),
                    };
                }
                other => return other,
            }
        }
    }

    /// Says that a message was not delivered: to an asker as a failure, of a tell by sending it back. Gives what did not leave.
    pub(crate) fn refuse(&self, head: &Head, body: &Bytes, error: AskError) -> Result<(), Unsent> {
        let (target, head, body) = match head {
            Head::Ask(correlation, call) => {
                (call.target, Head::Failure { correlation: *correlation, error }, Bytes::new())
            }
            Head::Tell(call) => {
                let head = Head::Returned { message: call.message, target: call.target, error };
                (call.target, head, body.clone())
            }
            _ => return Ok(()),
        };
        let lane = Lane::for_target(target);
        let sent = self.send(lane, &head, &mut |out| put(&body, out));
        sent.map_err(|error| Unsent { error, lane, head, body })
    }

    /// Takes a place in a lane for a message that is too large for a frame. Whoever has it sends the body: what comes behind it in
    /// the lane waits there.
    pub(crate) fn try_place(
        &self,
        lane: Lane,
        head: &Head,
        size: usize,
        limit: usize,
    ) -> Result<Parcel, LinkSendError> {
        let (mut number, mut header) = (0, BytesMut::new());
        let request = match head {
            Head::Ask(correlation, _) => Some(*correlation),
            _ => None,
        };
        let told = self.parcels.enter(size, limit, request, |next| {
            number = next;
            Head::Parcel { number, size: size as u64 }.write(&mut header);
            head.write(&mut header);
            self.link.send(lane, &mut |out| out.extend_from_slice(&header))
        });
        match told {
            Ok(told) => Ok(Parcel { number, header: header.freeze(), told }),
            Err(LinkError::Full) => Err(LinkSendError::Full),
            Err(LinkError::Closed | LinkError::Broken(_) | LinkError::TooLarge { .. }) => {
                Err(LinkSendError::Closed)
            }
        }
    }

    /// The same, waiting for room in the lane, and until fewer are under way.
    pub(crate) async fn place(
        &self,
        lane: Lane,
        head: &Head,
        size: usize,
        limit: usize,
    ) -> Result<Parcel, LinkSendError> {
        loop {
            match self.try_place(lane, head, size, limit) {
                Err(LinkSendError::Full) => {
                    self.room_for(lane, size, limit).await.map_err(|_| LinkSendError::Closed)?
                }
                other => return other,
            }
        }
    }

    /// Completes when there may be room in the lane and among the large messages that are under way.
    pub(crate) async fn room_for(&self, lane: Lane, size: usize, limit: usize) -> Result<(), LinkError> {
        loop {
            let settled = self.parcels.settled.notified();
            tokio::pin!(settled);
            // Registered before the look, so that one that is settled in between is not missed.
            settled.as_mut().enable();
            if self.parcels.has_room(size, limit) {
                return self.link.ready(lane).await;
            }
            settled.await;
        }
    }

    /// The peer has a large message, or does not take it: a request then fails here and now, before its link can end.
    pub(crate) fn settle(&self, number: u64, settled: ParcelResult) {
        if let Some(request) = self.parcels.settle(number, settled)
            && let Err(error) = settled
        {
            self.pending.answer(request, Err(error));
        }
    }

    /// Ends what waits on this link. Requests of which the peer cannot have all are told so before the others.
    pub(crate) fn close(&self) {
        self.flows.close();
        for (request, error) in self.parcels.close() {
            self.pending.answer(request, Err(error));
        }
        self.pending.close();
    }

    /// Sends the body of a large message, over one connection after the other, until the peer says that it has it. Must not be given
    /// up before.
    pub(crate) async fn carry(&self, parcel: Parcel, body: Gathered) -> ParcelResult {
        const GONE: ParcelResult = Err(AskError::unknown(Cause::LinkLost));
        let Parcel { number, header, mut told } = parcel;
        loop {
            let carrier = self.carrier();
            let sent = tokio::select! {
                biased;
                settled = &mut told => return settled.unwrap_or(GONE),
                // What breaks is sent again, and a peer that does not take it says why.
                sent = self.stream(number, header.clone(), &body) => sent.is_ok(),
            };
            tokio::select! {
                biased;
                settled = &mut told => return settled.unwrap_or(GONE),
                () = self.carried_anew(carrier) => {}
                // A stream may end without its connection, as one whose header came too late.
                () = sleep(PAUSE), if !sent => {}
            }
        }
    }

    async fn stream(&self, number: u64, header: Bytes, body: &Gathered) -> Result<(), LinkError> {
        let mut stream = self.link.open_bulk(header).await?;
        for chunk in body.chunks(CHUNK) {
            stream.write(chunk).await?;
        }
        if !self.parcels.is_whole(number) {
            return Err(LinkError::Closed);
        }
        stream.finish().await
    }

    /// Completes when another connection than `before` carries the link.
    async fn carried_anew(&self, before: Option<SessionId>) {
        loop {
            let moved = self.moved.notified();
            tokio::pin!(moved);
            // Registered before the look, so that a change in between is not missed.
            moved.as_mut().enable();
            if self.carrier().is_some_and(|carrier| Some(carrier) != before) {
                return;
            }
            moved.await;
        }
    }

    /// Lets one more answer wait for room; `false` when too many do.
    pub(crate) fn wait_for_room(&self) -> bool {
        if self.waiting.fetch_add(1, Ordering::Relaxed) < WAITING_MAX {
            return true;
        }
        self.waited_for_room();
        false
    }

    /// Whether nothing large is under way, and no answer waits.
    pub(crate) fn has_sent_all(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) == 0
            && self.parcels.is_empty()
            && self.held_replies.lock().is_empty()
    }

    /// An answer that waited has left, or its link is gone.
    pub(crate) fn waited_for_room(&self) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}
