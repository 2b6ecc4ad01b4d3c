//! Registers the inbox of each protocol, and finds the inbox or the link for a frame.

use std::sync::Arc;

use synod_protocols::NodeId;
use synod_transport::Role;
use synod_wire::Shape;
use synod_wire::address::ProtocolId;

use super::courier::{Inbox, Spoken};
use super::link_table::{Links, ProtocolReceiver};
use super::session::Session;

impl Links {
    /// The inbox for the frames of a protocol.
    pub(crate) fn inbox(&self, protocol: ProtocolId) -> Option<Arc<dyn Inbox>> {
        self.state.read().heard.get(&protocol).map(|heard| heard.inbox.clone())
    }

    /// Registers the inbox of a protocol, and tells it which connections are up.
    /// Gives the links to members. The caller has to announce the protocol on them.
    pub(crate) fn hear(&self, protocol: Spoken, inbox: Arc<dyn Inbox>) -> Vec<Arc<Session>> {
        // Under the lock, so that no connection comes or goes between the list and the subscription.
        let mut state = self.state.write();
        let members = state.sessions.values().filter(|session| session.peer().role == Role::Member);
        let members: Vec<Arc<Session>> = members.cloned().collect();
        for session in &members {
            if let Some(carrier) = session.carrier() {
                inbox.reachable(session.node(), carrier);
            }
        }
        state.heard.insert(ProtocolId::of(protocol.name), ProtocolReceiver { protocol, inbox });
        members
    }

    /// The registered protocols.
    pub(crate) fn spoken(&self) -> Vec<Spoken> {
        self.state.read().heard.values().map(|heard| heard.protocol).collect()
    }

    /// The link to a member, and this node's shape of the protocol if that is registered.
    pub fn to(&self, node: NodeId, protocol: ProtocolId) -> Option<(Arc<Session>, Option<Shape>)> {
        let state = self.state.read();
        let session = state.sessions.get(state.nodes.get(&node)?)?;
        let ours = state.heard.get(&protocol).map(|heard| heard.protocol.shape);
        (session.peer().role == Role::Member).then(|| (session.clone(), ours))
    }
}
