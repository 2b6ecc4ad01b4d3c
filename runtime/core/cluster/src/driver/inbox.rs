//! Puts the transport's frames and events into the input queues of a protocol's drivers.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use synod_actors::links::Inbox;
use synod_protocols::{NodeId, Protocol, SessionId};
use synod_transport::BulkReceiver;
use synod_wire::address::MachineId;

use crate::driver::input_queue::{DriverInput, InputRefusal};
use crate::driver::input_queues::InputQueues;
use crate::driver::meters::ProtocolMeters;

/// The transport's side of the input queues.
pub(crate) struct DriverInbox<P: Protocol> {
    pub(crate) inputs: Arc<InputQueues<P>>,
    pub(crate) meters: ProtocolMeters,
}

impl<P: Protocol> DriverInbox<P> {
    fn count(&self, from: NodeId, bytes: usize, pushed: Result<(), InputRefusal>) {
        if pushed == Err(InputRefusal::Full) {
            // Protocols live with lost messages; a driver that cannot keep up must not take all memory.
            self.meters.dropped("feed_full");
            tracing::debug!(protocol = P::NAME, peer = %from, bytes, "the feed is full, a peer's frame was dropped");
        }
    }
}

impl<P: Protocol> Inbox for DriverInbox<P> {
    fn frame(&self, from: NodeId, session: SessionId, body: Bytes) {
        self.count(from, body.len(), self.inputs.push_frame(from, session, &body));
    }

    fn bulk(&self, from: NodeId, session: SessionId, header: Bytes, stream: Box<dyn BulkReceiver>) {
        // A stream about a snapshot names its machine after its kind. Any driver can receive another one.
        let machine = MachineId(header.get(1..).and_then(|mut rest| rest.try_get_u64_le().ok()).unwrap_or(0));
        let (bytes, bulk) = (header.len(), DriverInput::Bulk { from, session, header, stream });
        self.count(from, bytes, self.inputs.of(machine).push_peer(bytes, bulk));
    }

    fn reachable(&self, peer: NodeId, session: SessionId) {
        self.inputs.push_to_all(|| DriverInput::Reachable { peer, session });
    }

    fn unreachable(&self, peer: NodeId, session: SessionId) {
        self.inputs.push_to_all(|| DriverInput::Unreachable { peer, session });
    }
}
