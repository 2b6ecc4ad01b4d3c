//! Sends the frames of protocol machines over a node's links, each in the form that its receiver reads.
//!
//! Nodes that were built alike talk in arrays; others, and those that have not said how they speak, by names.

use std::sync::{Arc, Weak};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use synod_protocols::NodeId;
use synod_transport::{BulkSender, Lane, LinkError};
use synod_wire::address::{MachineId, ProtocolId, node_id};
use synod_wire::{Form, Head, Manifest, encode_body};

use super::core::Core;
use super::discovery::node_search;
use crate::links::{Courier, Encode, Greetings, Inbox, Links, Session, Spoken};

/// The courier of one actor system, which it does not keep alive.
pub(crate) struct LinkCourier {
    links: Arc<Links>,
    greetings: Arc<Greetings>,
    core: Weak<Core>,
}

impl LinkCourier {
    pub(crate) fn of(core: &Arc<Core>) -> Self {
        Self { links: core.links.clone(), greetings: core.greetings.clone(), core: Arc::downgrade(core) }
    }

    /// The link to a member, and the form in which it reads the protocol. A member that nobody has told this node of is looked for.
    fn way(&self, to: NodeId, protocol: ProtocolId) -> Result<(Arc<Session>, Form), LinkError> {
        if let Some((session, ours)) = self.links.to(to, protocol) {
            let form = ours.map_or(Form::Named, |ours| session.manifests.form(protocol, ours));
            return Ok((session, form));
        }
        if self.links.name_of(to).is_none()
            && let Some(core) = self.core.upgrade()
        {
            node_search::seek(&core, to);
        }
        Err(LinkError::Closed)
    }
}

impl Courier for LinkCourier {
    fn send(&self, to: NodeId, protocol: ProtocolId, body: Encode<'_>) -> Result<(), LinkError> {
        let (session, form) = self.way(to, protocol)?;
        session.link().send(Lane::Fleeting, &mut |out| {
            Head::Protocol(protocol.0).write(out.buffer());
            body(form, out.buffer());
        })
    }

    fn send_datagram(&self, to: NodeId, protocol: ProtocolId, body: Encode<'_>) -> Result<(), LinkError> {
        let (session, form) = self.way(to, protocol)?;
        let mut frame = BytesMut::new();
        Head::Protocol(protocol.0).write(&mut frame);
        body(form, &mut frame);
        let (link, frame) = (session.link(), frame.freeze());
        if session.manifests.takes_datagrams() && frame.len() <= link.max_datagram() {
            match link.datagram(frame.clone()) {
                // The path has become narrower.
                Err(LinkError::TooLarge { .. }) => {}
                sent => return sent,
            }
        }
        link.send(Lane::Fleeting, &mut |out| out.extend_from_slice(&frame))
    }

    fn open_bulk(
        &self,
        to: NodeId,
        protocol: ProtocolId,
        header: Bytes,
    ) -> BoxFuture<'static, Result<Box<dyn BulkSender>, LinkError>> {
        let way = self.links.to(to, protocol);
        Box::pin(async move {
            let (session, _) = way.ok_or(LinkError::Closed)?;
            let mut whole = BytesMut::with_capacity(header.len() + 10);
            Head::Protocol(protocol.0).write(&mut whole);
            whole.extend_from_slice(&header);
            session.link().open_bulk(whole.freeze()).await
        })
    }

    fn name_of(&self, peer: NodeId) -> String {
        self.links.name_of(peer).map_or_else(|| peer.to_string(), |name| name.to_string())
    }

    fn holds_back(&self, from: NodeId, machine: MachineId) -> bool {
        self.greetings.may_hold_back(from, machine) && {
            let linked = self.links.member_peers();
            let sender = linked.iter().find(|peer| node_id(&peer.name) == from);
            sender.is_none_or(|sender| self.greetings.with(|admission| admission.holds_back(sender, &linked)))
        }
    }

    fn subscribe(&self, protocol: Spoken, inbox: Arc<dyn Inbox>) {
        let members = self.links.hear(protocol, inbox);
        let Some(core) = self.core.upgrade() else { return };
        let manifest = encode_body(&Manifest::of_protocol(protocol.name, protocol.shape));
        for session in members {
            core.send(session, Lane::Control, Head::Announce, manifest.clone());
        }
    }
}
