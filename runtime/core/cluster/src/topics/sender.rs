//! Puts the frames of topics on the links, within their share of the lane, and reports dropped publications to their nodes.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::links::Courier;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::{Lane, LinkError};
use synod_wire::address::ProtocolId;

use crate::topics::frames::TopicFrame;
use crate::topics::interest::TopicNumber;

/// The sending side of a node's topics.
pub(super) struct FrameSender {
    system: ActorSystem,
    pub(super) courier: Arc<dyn Courier>,
    protocol: ProtocolId,
    /// The topics of peers with dropped publications that were not reported yet. Locked while a report is sent, so that no later
    /// publication overtakes it.
    losses: Mutex<VecMap<(NodeId, TopicNumber), ()>>,
}

/// How full a frame may find the lane, whose 4 MiB it shares with Raft.
#[derive(Clone, Copy)]
pub(super) enum LaneShare {
    Quarter,
    Half,
    Whole,
}

impl FrameSender {
    pub(super) fn new(system: &ActorSystem) -> Self {
        let (courier, protocol) = (system.courier(), TopicFrame::protocol());
        Self { system: system.clone(), courier, protocol, losses: Mutex::default() }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.system.core.now()
    }

    pub(super) fn send(&self, to: NodeId, frame: &TopicFrame, share: LaneShare) -> Result<(), LinkError> {
        let has_room = match share {
            LaneShare::Quarter => self.queued_bytes(to) < 1 << 20,
            LaneShare::Half => self.queued_bytes(to) < 2 << 20,
            LaneShare::Whole => true,
        };
        if !has_room {
            return Err(LinkError::Full);
        }
        self.courier.send(to, self.protocol, &mut |form, out| frame.write(form, out))
    }

    /// Sends a publication, after the report of those that were dropped before it.
    pub(super) fn send_publication(
        &self,
        to: NodeId,
        topic: TopicNumber,
        payload: &Bytes,
        share: LaneShare,
    ) -> Result<(), LinkError> {
        let mut losses = self.losses.lock();
        if losses.contains_key(&(to, topic)) {
            self.send(to, &TopicFrame::Lost(topic), share)?;
            losses.remove(&(to, topic));
        }
        drop(losses);
        self.send(to, &TopicFrame::Publication(topic, payload.clone()), share)
    }

    /// Notes a dropped publication. Returns whether that makes another report due.
    pub(super) fn note_loss(&self, to: NodeId, topic: TopicNumber) -> bool {
        let is_linked = self.system.core.links.to(to, self.protocol).is_some();
        is_linked && self.losses.lock().insert((to, topic), ()).is_none()
    }

    pub(super) fn has_losses(&self) -> bool {
        !self.losses.lock().is_empty()
    }

    /// Reports the losses for which links have room. A peer without a connection needs no report: it has seen the connection end.
    pub(super) fn report_losses(&self) {
        self.losses.lock().retain(|&(to, topic), _| {
            matches!(self.send(to, &TopicFrame::Lost(topic), LaneShare::Half), Err(LinkError::Full))
        });
    }

    fn queued_bytes(&self, to: NodeId) -> usize {
        let Some((session, _)) = self.system.core.links.to(to, self.protocol) else { return 0 };
        session.link().queued_in(Lane::Fleeting)
    }
}
