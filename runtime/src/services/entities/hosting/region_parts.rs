//! The groups of a region's fields. The fields of one group change and end together.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocols::Timestamp;
use synod_protocols::shard::InFlightMessages;

use crate::services::entities::hosting::arrived_sends::ArrivedSends;
use crate::services::entities::hosting::reply_batch::Ticket;
use crate::services::entities::hosting::unrecorded_replies::Unrecorded;
use crate::services::entities::name::EntityName;
use crate::services::entities::persistence::table::lookup::FetchedRecord;
use crate::services::entities::routing::outbox_sender::OutboxSender;
use crate::services::entities::routing::packing::EntityCall;
use crate::services::entities::shard_turn::CallOrigin;
use crate::services::entities::transactions::link_turn::EntityLocks;

/// How far the region has carried out the decisions of its owner. It outlasts a tenure, as the tasks do that it tracks.
#[derive(Default)]
pub(super) struct OwnerProgress {
    /// Whether a task is about to ask the owner for its next decisions.
    pub(super) is_work_due: bool,
    /// How often a round was given to the log.
    pub(super) writes: u64,
    /// When a proof by the lease last told the group to stay awake.
    pub(super) woken: Timestamp,
    /// For how many ticks this node has had a tenure and not led.
    pub(super) deposed: u32,
    /// Whether the shards were founded with another number of them. The region then writes nothing.
    pub(super) is_misfit: bool,
    /// The senders whose writes were paced lately, each with the first time.
    pub(super) delayed: Vec<(u64, Timestamp)>,
}

/// It is empty except while the region handles a bundle of messages.
#[derive(Default)]
pub(super) struct BundleState {
    /// Records that were read from the disk for the bundle.
    pub(super) fetched: BTreeMap<EntityName, FetchedRecord>,
    /// Entities to which one of its messages was sent back.
    pub(super) sent_back: BTreeSet<EntityName>,
    /// Whether the message that is being handled waits for a merge, and not for a read.
    pub(super) awaits_merge: bool,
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
    pub(super) has_timer: bool,
}
