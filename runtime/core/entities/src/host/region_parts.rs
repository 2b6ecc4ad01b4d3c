//! The groups of a region's fields. The fields of one group change and end together.

use std::collections::{BTreeMap, BTreeSet};

use synod_actors::entity_name::EntityName;
use synod_protocols::Timestamp;
use synod_protocols::shard::InFlightMessages;
use synod_protocols::vec_map::VecMap;

use crate::features::shard_turn::CallOrigin;
use crate::features::transactions::link_turn::EntityLocks;
use crate::host::arrived_bundle::ArrivedBundle;
use crate::host::arrived_sends::ArrivedSends;
use crate::host::reply_batch::Ticket;
use crate::host::unrecorded_replies::Unrecorded;
use crate::persistence::table::lookup::FetchedRecord;
use crate::routing::outbox_sender::OutboxSender;
use crate::routing::packing::EntityCall;
use crate::routing::stream_order::AcceptedStreams;

/// How far the region has carried out the decisions of its owner. It outlasts a tenure, as the tasks do that it tracks.
#[derive(Default)]
pub(super) struct OwnerProgress {
    /// Whether a task is about to ask the owner for its next decisions.
    pub(super) is_work_due: bool,
    /// The same after a pause.
    pub(super) has_work_timer: bool,
    /// Whether a task waits for the thread's next turn, to go on with workflows and waiting messages.
    pub(super) awaits_turn: bool,
    /// How often a round was given to the log.
    pub(super) writes: u64,
    /// When a proof by the lease last told the group to stay awake.
    pub(super) woken: Timestamp,
    /// For how many ticks this node has had a tenure and not led.
    pub(super) deposed: u32,
    /// Whether the shards were founded with another number of them. The region then writes nothing.
    pub(super) is_misfit: bool,
    /// For each sender with a frame that waits for the disk, the frames that came after it.
    pub(super) behind_read: VecMap<u64, Vec<ArrivedBundle>>,
}

/// It is empty except while the region handles a bundle of messages.
#[derive(Default)]
pub(super) struct BundleState {
    /// Records that were read from the disk for the bundle.
    pub(super) fetched: BTreeMap<EntityName, FetchedRecord>,
    /// Entities to which one of its messages was sent back.
    pub(super) sent_back: BTreeSet<EntityName>,
    /// Whether the message that is being handled goes back for lack of time, unless an earlier copy of it was handled.
    pub(super) is_cut: bool,
    /// The thread's count of tells and publications before that message. `None` unless its sender asks for its effect.
    pub(super) writes_before: Option<u64>,
}

/// The messages to one entity that wait until a round is settled and its rows are read.
#[derive(Default)]
pub(super) struct ParkedCalls {
    pub(super) round: u64,
    pub(super) calls: Vec<(CallOrigin, EntityCall)>,
}

/// Recognises the copies of messages for which the journal has no receipt.
#[derive(Default)]
pub(super) struct OpenReplies {
    /// The requests that wait for each answer. When it is dropped, they are told to ask the next owner.
    pub(super) in_flight: InFlightMessages<Ticket>,
    pub(super) unrecorded: Unrecorded,
    pub(super) streams: AcceptedStreams,
}

impl OpenReplies {
    pub(super) fn tick(&mut self) {
        self.streams.tick();
        // The next frame of an open stream does not repeat the unanswered calls before it.
        self.unrecorded.sweep(|sender| self.in_flight.is_waiting(sender) || self.streams.is_open(sender));
    }
}

/// Delivers the sends in the shard's outbox.
pub(super) struct RegionOutbox {
    pub(super) sender: OutboxSender,
    pub(super) arrived: ArrivedSends,
    /// The cuts that hold the outbox: nothing more is sent, or recorded as delivered.
    pub(super) holds: BTreeSet<u64>,
}

impl RegionOutbox {
    pub(super) fn new(sender: OutboxSender) -> Self {
        Self { sender, arrived: ArrivedSends::default(), holds: BTreeSet::new() }
    }
}

/// The locks, and what the region does for the messages that wait for them.
#[derive(Default)]
pub(super) struct RegionLocks {
    pub(super) table: EntityLocks,
    /// Whether a lock was released, or a message began to wait, since the waiting ones were looked at.
    pub(super) has_changed: bool,
    /// When the message that is being handled first waited.
    pub(super) resumed_since: Option<Timestamp>,
    /// The records that waiting messages need together, in their order.
    pub(super) wanted: Vec<String>,
    pub(super) is_reading: bool,
    /// Whether that read has just ended. All waiting messages are tried then, so that the reads of later ones starve none.
    pub(super) has_read: bool,
    pub(super) has_timer: bool,
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_protocols::shard::MessageId;

    use super::*;
    use crate::persistence::call_result::CallResult;

    #[test]
    fn an_answer_without_a_receipt_lasts_as_long_as_its_stream() {
        let (mut replies, read) = (OpenReplies::default(), MessageId { sender: 7, number: 1 });
        assert_eq!(replies.streams.accept(7, 0, 1), Some(0));
        replies.unrecorded.add(read, &Bytes::new(), &CallResult::Success(Bytes::new()));
        for lasts in [true, false] {
            replies.tick();
            assert_eq!((replies.streams.is_open(7), replies.unrecorded.find(read).is_some()), (lasts, lasts));
        }
    }
}
