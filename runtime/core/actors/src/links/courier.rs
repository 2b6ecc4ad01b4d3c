//! The traits through which protocol machines reach the machines of the same protocol on other nodes.
//!
//! Not for actors' messages, which have envelopes of their own; a machine's frame carries whatever its driver put in.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use synod_protocols::{NodeId, Protocol, SessionId};
use synod_transport::{BulkReceiver, BulkSender, LinkError};
use synod_wire::address::{MachineId, ProtocolId};
use synod_wire::{Form, Shape, traced};

/// Writes the body of a frame in the form that the peer reads. It may be called again.
pub type Encode<'a> = &'a mut dyn FnMut(Form, &mut BytesMut);

/// Takes frames to peers, on the fleeting lane: what a broken connection did not bring is not sent again.
pub trait Courier: Send + Sync + 'static {
    /// Sends one frame to the driver of `protocol` on a peer; `body` writes it straight into the link's open batch, in the form that
    /// the peer's version of the protocol reads.
    ///
    /// # Errors
    /// [`LinkError::Closed`] when there is no connection to the peer, else as [`synod_transport::Link::send`]; nothing is sent then.
    fn send(&self, to: NodeId, protocol: ProtocolId, body: Encode<'_>) -> Result<(), LinkError>;

    /// As [`Courier::send`], in a datagram: the frame may be lost or overtaken, and waits behind no other. One that is too large for the
    /// path, or for a peer that takes none, goes as [`Courier::send`] says.
    ///
    /// # Errors
    /// Those of [`Courier::send`].
    fn send_datagram(&self, to: NodeId, protocol: ProtocolId, body: Encode<'_>) -> Result<(), LinkError> {
        self.send(to, protocol, body)
    }

    /// Opens a bulk stream to the driver of `protocol` on a peer. What it carries is written in the form that every version reads.
    fn open_bulk(
        &self,
        to: NodeId,
        protocol: ProtocolId,
        header: Bytes,
    ) -> BoxFuture<'static, Result<Box<dyn BulkSender>, LinkError>>;

    /// What people call a peer: its name, or its number while it was never linked.
    fn name_of(&self, peer: NodeId) -> String {
        peer.to_string()
    }

    /// Whether the driver has to drop a message that arrived for a machine that keeps records. Founders of a cluster wait for each other in this way.
    fn holds_back(&self, _from: NodeId, _machine: MachineId) -> bool {
        false
    }

    /// Lets `inbox` hear what arrives for a protocol, beginning with the connections that are up already, and tells the peers which
    /// version of it is spoken here.
    fn subscribe(&self, protocol: Spoken, inbox: Arc<dyn Inbox>);
}

/// A protocol as this program knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spoken {
    /// Its stable name.
    pub name: &'static str,
    /// The structure of its messages.
    pub shape: Shape,
}

impl Spoken {
    /// Protocol `P`.
    #[must_use]
    pub fn of<P: Protocol>() -> Self {
        Self { name: P::NAME, shape: traced::<P::Message>() }
    }
}

/// Hears what arrives for one protocol. Called by whoever does the links' work: it must not block, nor call the courier back from `reachable`.
pub trait Inbox: Send + Sync + 'static {
    /// A member's frame.
    fn frame(&self, from: NodeId, session: SessionId, body: Bytes);

    /// A member's bulk stream.
    fn bulk(&self, from: NodeId, session: SessionId, header: Bytes, stream: Box<dyn BulkReceiver>);

    /// A connection to a member came up; each has a session of its own.
    fn reachable(&self, peer: NodeId, session: SessionId);

    /// The connection to a member went down.
    fn unreachable(&self, peer: NodeId, session: SessionId);
}
