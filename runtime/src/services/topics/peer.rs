//! The state of topics that this node and one peer have exchanged over one connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, SessionId};
use synod_transport::LinkError;

use crate::services::topics::fanout::ErasedFanout;
use crate::services::topics::frames::{Notice, TopicFrame};
use crate::services::topics::interest::{Own, Theirs, TopicNumber, Version};
use crate::services::topics::sender::{FrameSender, LaneShare};

/// Maximum number of changes in one notice.
const CHANGES_MAX: usize = 512;

/// The topics with subscribers on this node.
pub(super) type SubscribedTopics = BTreeMap<TopicNumber, Arc<dyn ErasedFanout>>;

/// A peer over one connection.
pub(super) struct Peer {
    pub(super) session: SessionId,
    /// The version of this node's interest that was sent to it.
    pub(super) told: Version,
    pub(super) theirs: Theirs,
    /// Whether it has to send its whole interest again.
    pub(super) has_gap: bool,
    /// The values that are due, by its numbers of their topics.
    pub(super) values: VecMap<TopicNumber, Bytes>,
    /// The receipt that is due.
    pub(super) receipt: Option<TopicNumber>,
    /// It publishes to this node's topics up to this one.
    pub(super) confirmed: TopicNumber,
    /// The subscribers of the topics up to this one no longer wait for its receipt. So a later receipt means that they may have
    /// missed publications.
    pub(super) overdue: TopicNumber,
}

impl Peer {
    /// A peer that knows none of this node's topics yet.
    pub(super) fn new(session: SessionId, own: &Own) -> Self {
        Self {
            session,
            told: Version(0),
            theirs: Theirs::default(),
            has_gap: false,
            values: VecMap::new(),
            receipt: None,
            confirmed: TopicNumber(0),
            overdue: own.last(),
        }
    }

    /// Whether subscribers of this topic may be missing the peer's publications without waiting for it.
    pub(super) fn is_late_for(&self, topic: TopicNumber) -> bool {
        self.confirmed < topic && topic <= self.overdue
    }

    /// Takes the peer's receipt.
    pub(super) fn confirm(&mut self, upto: TopicNumber, topics: &SubscribedTopics) {
        if self.confirmed < self.overdue {
            for (&topic, fanout) in topics {
                if topic <= upto && self.is_late_for(topic) {
                    fanout.note_gap();
                }
            }
        }
        self.confirmed = self.confirmed.max(upto);
    }

    /// Sends what is due, with at most one notice.
    pub(super) fn send_due(
        &mut self,
        node: NodeId,
        own: &Own,
        topics: &SubscribedTopics,
        sender: &FrameSender,
    ) -> Result<(), LinkError> {
        if self.has_gap {
            sender.send(node, &TopicFrame::Again, LaneShare::Whole)?;
            self.has_gap = false;
        }
        if self.told < own.version() {
            let (version, changes) = own.since(self.told, CHANGES_MAX);
            let notice = Notice { base: self.told, version, changes };
            sender.send(node, &TopicFrame::Notice(notice), LaneShare::Whole)?;
            self.told = version;
            if version == own.version() && !sender.has_receipts(node) {
                self.confirm(own.last(), topics);
            }
        }
        if self.values.is_empty() && self.receipt.is_none() {
            return Ok(());
        }
        if sender.has_receipts(node) {
            self.send_values_and_receipt(node, sender)?;
        }
        self.values.clear();
        self.receipt = None;
        Ok(())
    }

    /// The receipt comes last, so that a subscriber that is ready has the values.
    fn send_values_and_receipt(&mut self, node: NodeId, sender: &FrameSender) -> Result<(), LinkError> {
        let mut sent = Ok(());
        self.values.retain(|&topic, value| {
            if sent.is_ok() {
                sent = sender.send(node, &TopicFrame::Value(topic, value.clone()), LaneShare::Half);
            }
            sent.is_err()
        });
        sent?;
        match self.receipt {
            Some(upto) => sender.send(node, &TopicFrame::Receipt(upto), LaneShare::Whole),
            None => Ok(()),
        }
    }
}
