//! The interface of a transport: [`Transport`], [`Link`], and the [`Receiver`] of everything that arrives.
//!
//! Both traits are object-safe and have two implementations, QUIC and in-memory. A link is a session between two living incarnations,
//! carried by one connection after the other: what a connection did not bring before it broke is written again to the next one, so
//! that the peer's receiver gets every frame once and in order. Only what says so belongs to one connection: bulk streams, datagrams
//! and the fleeting lane. When the link ends, every frame that the peer is not known to have received is given back, once.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

pub use crate::flush_thread::FlushThread;
use crate::framing::decoder::Frames;
use crate::framing::writer::FrameWriter;
use crate::identity::Identity;
use crate::lane::Lane;
use crate::metrics::Metrics;
use crate::peer::{Address, Peer, PeerName};
pub use crate::refusal::{Refusal, RenewError, TransportError};

/// A node's or client's end of all its links.
pub trait Transport: Send + Sync + 'static {
    /// The address peers can dial.
    fn local_address(&self) -> SocketAddr;

    /// Keeps a link to this address: dials, and after a loss dials again with seeded backoff, until [`Transport::forget`].
    /// Two nodes that dial each other end up with one link. Every failed attempt is told to the receiver.
    fn connect(&self, address: Address);

    /// Dials no longer and closes the link, if there is one.
    fn forget(&self, address: &Address);

    /// The living link to a peer.
    fn link(&self, peer: &PeerName) -> Option<Arc<dyn Link>>;

    /// What has been counted since the start.
    fn metrics(&self) -> Metrics;

    /// Lets another certificate of the same process, or other trusted authorities, take the place of those before: for handshakes that
    /// begin afterwards. A connection to a peer who would be refused under them is ended, and its link waits for another connection.
    ///
    /// # Errors
    /// [`RenewError`]; everything stays as it was.
    fn renew(&self, _identity: &Identity) -> Result<(), RenewError> {
        Err(RenewError::NoCertificates)
    }

    /// Makes a handshake under this identity with linked members, and changes nothing. Call it before [`Transport::renew`].
    ///
    /// It fails if most of them would have no link with this process afterwards. The default accepts every identity.
    fn try_identity(&self, _identity: &Identity) -> BoxFuture<'static, Result<(), RenewError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Goes on as a later incarnation of this process, as if it had started again: every link ends ([`CloseReason::GivenUp`]), and a
    /// handshake that began before leads to none. Peers are dialled and accepted anew. Completes when the links have ended.
    ///
    /// The default does nothing. A member of a cluster on such a transport has to be restarted once the others have taken it for down.
    fn renew_incarnation(&self, _incarnation: u64) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Closes every link with `reason`, letting queued frames out for at most `grace`, and frees the address.
    fn close(&self, reason: CloseReason, grace: Duration) -> BoxFuture<'static, ()>;
}

/// A session with one incarnation of one peer.
pub trait Link: Send + Sync + 'static {
    /// The other end.
    fn peer(&self) -> &Peer;

    /// This link's id, never repeated within this process.
    fn session(&self) -> u64;

    /// The number of the connection that carries the link, never repeated within this process; `None` while there is none.
    fn connection(&self) -> Option<u64>;

    /// Where the peer was reached last, which is where it listens; `None` while there is no connection, and where there are no addresses.
    fn remote_address(&self) -> Option<SocketAddr> {
        None
    }

    /// Appends one frame to the lane's open batch; `encode` writes the body straight into it and must only append. The batch
    /// leaves when the one before has been written, and waits while there is no connection. Nothing is appended when an error is
    /// returned. What was appended reaches the peer's receiver once, or comes back to [`Receiver::returned`] once; on the fleeting
    /// lane neither is sure.
    ///
    /// # Errors
    /// [`LinkError::Closed`] when the link is gone, and on the fleeting lane while there is no connection, [`LinkError::Full`] when
    /// the lane holds its limit of unsent bytes,
    /// [`LinkError::TooLarge`] when the body exceeds the frame limit.
    fn send(&self, lane: Lane, encode: &mut dyn FnMut(&mut FrameWriter)) -> Result<(), LinkError>;

    /// As [`Link::send`], but the batch may stay for what is about to be appended, until [`Link::flush`] or for about a millisecond; gives
    /// whether this was the first that stays. Where nothing can be gained by it, it leaves at once.
    ///
    /// # Errors
    /// As [`Link::send`].
    fn hold(&self, lane: Lane, encode: &mut dyn FnMut(&mut FrameWriter)) -> Result<bool, LinkError> {
        self.send(lane, encode).map(|()| false)
    }

    /// Sends what stays in a lane.
    fn flush(&self, _lane: Lane, _hand: FlushThread) {}

    /// Completes when the lane has room for a frame, or the link is gone.
    fn ready(&self, lane: Lane) -> BoxFuture<'static, Result<(), LinkError>>;

    /// Sends an unreliable, unordered message of at most [`Link::max_datagram`] bytes.
    ///
    /// # Errors
    /// [`LinkError::Closed`], [`LinkError::TooLarge`].
    fn datagram(&self, payload: Bytes) -> Result<(), LinkError>;

    /// The largest datagram the path carries, in bytes.
    fn max_datagram(&self) -> usize;

    /// Opens a stream of its own for something large; `header` arrives first, as a whole. The stream breaks with its connection.
    fn open_bulk(&self, header: Bytes) -> BoxFuture<'static, Result<Box<dyn BulkSender>, LinkError>>;

    /// The largest frame body in bytes.
    fn max_frame(&self) -> usize;

    /// The smoothed round-trip time.
    fn round_trip(&self) -> Duration;

    /// Bytes waiting in all lanes.
    fn queued(&self) -> usize;

    /// Bytes waiting in one lane. The default counts all lanes.
    fn queued_in(&self, _lane: Lane) -> usize {
        self.queued()
    }

    /// Closes the link; the peer is told the reason.
    fn close(&self, reason: CloseReason);
}

/// Hears what arrives. Called by one thread at a time, mostly the transport's own (the caller's in simulation): it must not block.
pub trait Receiver: Send + Sync + 'static {
    /// A peer was authenticated and a link to it is open. Comes before anything else of that link.
    fn connected(&self, link: Arc<dyn Link>);

    /// The connection broke. The link takes frames as before and waits for another connection.
    fn interrupted(&self, link: &Arc<dyn Link>, reason: &CloseReason);

    /// Another connection carries the link. What the one before did not bring comes over it.
    fn resumed(&self, link: &Arc<dyn Link>);

    /// The link has ended for this reason, and these frames, in the order of their lane, are not known to have reached the peer's
    /// receiver. Comes before [`Receiver::disconnected`].
    fn returned(&self, link: &Arc<dyn Link>, frames: Frames, known: Undelivered, reason: &CloseReason);

    /// The link is gone. Comes once, after everything else of that link.
    fn disconnected(&self, peer: &Peer, session: u64, reason: CloseReason);

    /// All frames that one read brought, in the lane's order. A large one that has come in parts is handed over alone, before the others.
    fn frames(&self, link: &Arc<dyn Link>, lane: Lane, frames: Frames);

    /// A datagram.
    fn datagram(&self, link: &Arc<dyn Link>, payload: Bytes);

    /// A peer opened a bulk stream. What comes back runs on the transport's own thread, where reading costs least: it has to let others have
    /// their turn.
    fn bulk(
        &self,
        link: &Arc<dyn Link>,
        header: Bytes,
        stream: Box<dyn BulkReceiver>,
    ) -> Option<BoxFuture<'static, ()>>;

    /// A peer was refused, or an address could not be dialled. Nothing of it reaches anybody else.
    fn refused(&self, refusal: Refusal);

    /// An address that could not be dialled leads to this peer now. Comes once after such refusals.
    fn reached(&self, _address: &Address, _peer: &PeerName) {}

    /// The bytes that this end adds to its hello for `peer`. Maximum 900; a longer greeting is not sent.
    fn greeting(&self, _peer: &PeerName) -> Vec<u8> {
        Vec::new()
    }

    /// Checks the greeting of an authenticated peer, before its connection can replace or carry a link. Earlier versions send an empty
    /// one. The peer receives this end's greeting in either case, and should come to the same result.
    ///
    /// # Errors
    /// Why the two must not be linked.
    fn check_greeting(&self, _peer: &Peer, _at: SocketAddr, _greeting: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// The sending end of a bulk stream.
pub trait BulkSender: Send {
    /// Sends one chunk, waiting for the path to take it.
    fn write(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), LinkError>>;

    /// Says that all has been sent, and waits until the peer's transport has all of it.
    fn finish(&mut self) -> BoxFuture<'_, Result<(), LinkError>>;
}

/// The receiving end of a bulk stream.
pub trait BulkReceiver: Send {
    /// The next bytes; `None` after the sender's `finish`.
    fn read(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, LinkError>>;
}

/// What is known of frames that came back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undelivered {
    /// They were never written to any connection.
    NeverSent,
    /// They were written, and the peer has not said that it received them.
    Unacknowledged,
}

/// Why a link ended, or a connection of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// This end or the other shut down in order.
    Shutdown,
    /// A newer connection between the same two incarnations took its place.
    Replaced,
    /// The same peer came back as a later incarnation.
    Restarted,
    /// The peer was removed from the configuration.
    Forgotten,
    /// Nothing was heard for the idle timeout.
    Idle,
    /// The connection broke.
    Lost(String),
    /// One end holds the link no longer: the peer ended it while there was no connection to say so over, or this end has taken another
    /// incarnation.
    GivenUp,
    /// The peer broke the rules of the transport; the text names the rule.
    Violation(String),
}

/// Why a link did not take something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The link is gone; nothing was sent.
    #[error("the link is closed")]
    Closed,
    /// The lane holds its limit of unsent bytes; nothing was sent.
    #[error("the lane holds its limit of unsent bytes")]
    Full,
    /// The body exceeds the limit; nothing was sent.
    #[error("{size} bytes exceed the limit of {limit}")]
    TooLarge {
        /// The size asked for, in bytes.
        size: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The stream broke after it was opened; the peer may have a part.
    #[error("the stream broke: {0}")]
    Broken(String),
}
