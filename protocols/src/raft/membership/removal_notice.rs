//! Informs a removed voter that missed its removal because it was cut off.
//!
//! Such a node knows a joint configuration with itself in it, hears nobody, and asks for pre-votes. Nobody who follows a leader grants them, so
//! that it does no harm, but it would ask for ever and wake a group that sleeps. Whoever knows a committed configuration without it, and
//! none with it, says so (`Dismissed`). The node then lets ever more election timeouts pass before it asks again. It does not fall silent
//! for good: who told it may lag behind a change that takes it in again, and a partition may have left it as the only one whom
//! enough others hear. A leader's word ends all that.

use crate::protocol::Outbox;
use crate::raft::message::Message;
use crate::raft::state::Raft;
use crate::types::{LogIndex, NodeId};

impl Raft {
    /// Whether it is certain that a node is no member, and this one is.
    pub(crate) fn dismisses(&self, asker: NodeId) -> bool {
        let membership = self.membership();
        membership.member(self.config.id).is_some()
            && self.configurations.index() <= self.commit
            && !membership.is_joint()
            && membership.member(asker).is_none()
    }

    /// Tells a node that asks for pre-votes that it is no member, if that is certain.
    pub(crate) fn dismiss(&self, asker: NodeId, out: &mut Outbox<Self>) {
        if self.dismisses(asker) {
            // Early: what is committed stays so, whatever this disk does.
            out.send_early(asker, Message::Dismissed { index: self.configurations.index() });
        }
    }

    /// A member knows a later configuration, without this node.
    pub(crate) fn on_dismissed(&mut self, from: NodeId, index: LogIndex, out: &mut Outbox<Self>) {
        let (membership, own) = (self.membership(), self.configurations.index());
        // A leader that removed itself knows that configuration; after a restart it does not know that it is committed.
        let is_news = index > own || index == own && membership.member(self.config.id).is_none();
        if membership.member(from).is_none() || !is_news || self.leader.is_some() {
            return out.reached("dismissal by who knows no better ignored");
        }
        self.backoff.increase();
    }
}
