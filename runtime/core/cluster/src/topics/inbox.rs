//! Passes the transport's frames and link events to the registry of topics.

use std::sync::Weak;

use bytes::Bytes;
use synod_actors::links::Inbox;
use synod_protocols::{NodeId, SessionId};
use synod_transport::BulkReceiver;

use crate::topics::registry::TopicRegistry;

/// The transport's side of a registry, which it does not keep alive.
pub(super) struct TopicInbox(pub(super) Weak<TopicRegistry>);

impl Inbox for TopicInbox {
    fn frame(&self, from: NodeId, session: SessionId, body: Bytes) {
        if let Some(registry) = self.0.upgrade() {
            registry.hear(from, session, body);
        }
    }

    fn bulk(&self, from: NodeId, _session: SessionId, _header: Bytes, _stream: Box<dyn BulkReceiver>) {
        // Dropped, which its sender sees.
        tracing::warn!(peer = %from, "a bulk stream about topics, of which there are none");
    }

    fn reachable(&self, peer: NodeId, session: SessionId) {
        if let Some(registry) = self.0.upgrade() {
            registry.meet(peer, session);
        }
    }

    fn unreachable(&self, peer: NodeId, session: SessionId) {
        if let Some(registry) = self.0.upgrade() {
            registry.part(peer, session);
        }
    }
}
