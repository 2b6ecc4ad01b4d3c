//! The state of a region that lasts for one tenure. A change of the tenure replaces all of it.

use std::collections::BTreeMap;

use actix::ResponseFuture;
use synod_actors::entity_name::EntityName;
use synod_cluster::replicated::{Audience, LeaderRequest, Replicated};
use synod_protocols::shard::OwnerEpoch;

use crate::features::feeds::owned_feeds::OwnedFeeds;
use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::indexes::owned::OwnedIndexes;
use crate::features::transactions::handling::Transactions;
use crate::host::backlog::Backlog;
use crate::host::region_parts::{OpenReplies, ParkedCalls, RegionLocks, RegionOutbox};
use crate::host::reminder_scan::ReminderUpkeep;
use crate::host::resident_entities::Residents;
use crate::host::row_waits::RowWaits;
use crate::persistence::journal::Journal;
use crate::routing::outbox_sender::OutboxSender;

pub(super) struct Tenure {
    /// `None` while this node does not own the shard. The other fields are empty then.
    pub(super) epoch: Option<OwnerEpoch>,
    pub(super) residents: Residents,
    pub(super) backlog: Backlog,
    pub(super) parked: BTreeMap<EntityName, ParkedCalls>,
    pub(super) rows: RowWaits,
    pub(super) replies: OpenReplies,
    pub(super) outbox: RegionOutbox,
    pub(super) feeds: OwnedFeeds,
    pub(super) reminders: ReminderUpkeep,
    /// `None` until they are opened.
    pub(super) indexes: Option<OwnedIndexes>,
    pub(super) keys: IdempotencyKeys,
    pub(super) locks: RegionLocks,
    pub(super) transactions: Transactions,
    /// The kinds of the entities that were deleted or have expired since the last tick.
    pub(super) removed_kinds: Vec<String>,
}

impl Tenure {
    /// The region still has to open the feeds, indexes and transactions.
    pub(super) fn new(epoch: Option<OwnerEpoch>, journal: Replicated<Journal>, sender: OutboxSender) -> Self {
        Self {
            epoch,
            residents: Residents::default(),
            backlog: Backlog::default(),
            parked: BTreeMap::new(),
            rows: RowWaits::new(journal),
            replies: OpenReplies::default(),
            outbox: RegionOutbox::new(sender),
            feeds: OwnedFeeds::default(),
            reminders: ReminderUpkeep::default(),
            indexes: None,
            keys: IdempotencyKeys::default(),
            locks: RegionLocks::default(),
            transactions: Transactions::default(),
            removed_kinds: Vec::new(),
        }
    }

    /// The fencing token that handlers see.
    pub(super) fn token(&self) -> u64 {
        self.epoch.map_or(0, |epoch| epoch.0)
    }
}

/// Whether the group answers a request that only its leader can, and the tenure lasts afterwards.
pub(super) fn confirm_tenure(
    journal: &Replicated<Journal>,
    tenure: OwnerEpoch,
    request: LeaderRequest,
) -> ResponseFuture<bool> {
    let journal = journal.clone();
    Box::pin(async move {
        journal.replica().answer(Audience::Members, request).await.is_ok()
            && journal.inspect(|journal| journal.succession().tenure()) == tenure
    })
}
