//! The state of topics that this node and one peer have exchanged over one connection.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, SessionId, Timestamp};
use synod_transport::LinkError;
use tokio::time::Instant;

use crate::topics::fanout::ErasedFanout;
use crate::topics::frames::{Notice, TopicFrame};
use crate::topics::interest::{Own, Theirs, TopicNumber, Version};
use crate::topics::sender::{FrameSender, LaneShare};

/// Maximum number of changes in one notice.
const CHANGES_MAX: usize = 512;

/// The topics with subscribers on this node.
pub(super) type SubscribedTopics = BTreeMap<TopicNumber, SubscribedTopic>;

pub(super) struct SubscribedTopic {
    pub fanout: Arc<dyn ErasedFanout>,
    /// When its first subscriber came.
    pub since: Instant,
}

/// A peer over one connection.
pub(super) struct Peer {
    pub session: SessionId,
    /// The version of this node's interest that was sent to it.
    pub(super) told: Version,
    pub(super) theirs: Theirs,
    /// Whether it has to send its whole interest again.
    pub(super) has_gap: bool,
    /// The values that are due, by its numbers of their topics.
    pub(super) values: VecMap<TopicNumber, Bytes>,
    /// The receipt that is due.
    pub(super) receipt: Option<TopicNumber>,
    /// When this node last published to a topic of that receipt before it knew of the peer's subscribers.
    pub(super) last_unsent: Timestamp,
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
            last_unsent: Timestamp(0),
            confirmed: TopicNumber(0),
            overdue: own.last(),
        }
    }

    /// Takes the peer's receipt. A subscription that is older than `quiet` may have missed a publication.
    pub(super) fn confirm(&mut self, upto: TopicNumber, quiet: Duration, topics: &SubscribedTopics) {
        let unconfirmed = topics.range((Excluded(self.confirmed), Unbounded));
        for (&number, topic) in unconfirmed.take_while(|(number, _)| **number <= upto) {
            if number <= self.overdue || topic.since.elapsed() >= quiet {
                topic.fanout.note_gap();
            }
        }
        self.confirmed = self.confirmed.max(upto);
    }

    /// Sends what is due, with at most one notice.
    pub(super) fn send_due(
        &mut self,
        node: NodeId,
        own: &Own,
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
        }
        if self.values.is_empty() && self.receipt.is_none() {
            return Ok(());
        }
        self.send_values_and_receipt(node, sender)?;
        self.receipt = None;
        self.last_unsent = Timestamp(0);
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
        let quiet = sender.now().since(self.last_unsent);
        match self.receipt {
            Some(upto) => sender.send(node, &TopicFrame::Receipt(upto, quiet), LaneShare::Whole),
            None => Ok(()),
        }
    }
}
