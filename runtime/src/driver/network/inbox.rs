//! Puts the transport's frames and events into a driver's input queue.

use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::{NodeId, Protocol, SessionId};
use synod_transport::BulkReceiver;

use crate::cluster::Inbox;
use crate::driver::input_queue::{DriverInput, InputQueue, InputRefusal};
use crate::driver::meters::ProtocolMeters;

/// The transport's side of an input queue.
pub(crate) struct DriverInbox<P: Protocol> {
    pub(crate) inputs: Arc<InputQueue<P>>,
    pub(crate) meters: ProtocolMeters,
}

impl<P: Protocol> DriverInbox<P> {
    fn push(&self, from: NodeId, bytes: usize, arrival: DriverInput<P>) {
        if self.inputs.push_peer(bytes, arrival) == Err(InputRefusal::Full) {
            // Protocols live with lost messages; a driver that cannot keep up must not take all memory.
            self.meters.dropped("feed_full");
            tracing::debug!(protocol = P::NAME, peer = %from, bytes, "the feed is full, a peer's frame was dropped");
        }
    }
}

impl<P: Protocol> Inbox for DriverInbox<P> {
    fn frame(&self, from: NodeId, session: SessionId, body: Bytes) {
        self.push(from, body.len(), DriverInput::Frame { from, session, body });
    }

    fn bulk(&self, from: NodeId, session: SessionId, header: Bytes, stream: Box<dyn BulkReceiver>) {
        self.push(from, header.len(), DriverInput::Bulk { from, session, header, stream });
    }

    fn reachable(&self, peer: NodeId, session: SessionId) {
        self.inputs.push(DriverInput::Reachable { peer, session });
    }

    fn unreachable(&self, peer: NodeId, session: SessionId) {
        self.inputs.push(DriverInput::Unreachable { peer, session });
    }
}
