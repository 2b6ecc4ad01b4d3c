//! Erases an entity from a journal, or lets it expire, in one step on each replica.
//!
//! An erasure leaves a [tombstone](super::tombstones). An expiry leaves none, and needs a finished upgrade.

use synod_protocols::LogIndex;

use crate::persistence::annotations::{count_in, counter_of};
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::outbox::Outbox;
use crate::persistence::side_records::{SideRecord, split_owner};
use crate::persistence::table::format::rank_of;
use crate::persistence::table::record_table::RecordTable;
use crate::persistence::table::view::TableView;
use crate::persistence::tombstones::{LAST, TOMBSTONES, add_tombstone};

/// A side record's reminder of this name is sent when the record is erased or expires with its entity.
pub(crate) const AT_ERASURE: &str = "erased";
/// Stands in the change of an expiry where that of an erasure has its time.
pub(crate) const EXPIRED: &str = "expired";

/// The change that erases an entity. It is the first one of its turn.
pub(crate) fn erasure_of(entity: &str, erased_ms: u64) -> ShardChange {
    removal_of(entity, erased_ms.to_string())
}

/// The change by which an entity expires. It is the first one of its turn.
pub(crate) fn expiry_of(entity: &str) -> ShardChange {
    removal_of(entity, EXPIRED.to_owned())
}

/// Whether the changes of a turn erase its entity, or let it expire. Either ends its workflows.
pub(crate) fn erases(changes: &[ShardChange]) -> bool {
    matches!(changes, [ShardChange::Entity { name, deed: EntityAction::Forget(_) }, ..] if name.starts_with(TOMBSTONES))
}

/// The entity that expires by this change.
pub(crate) fn expired_by(change: &ShardChange) -> Option<&str> {
    let ShardChange::Entity { name, deed: EntityAction::Forget(time) } = change else { return None };
    name.strip_prefix(TOMBSTONES).filter(|_| time == EXPIRED)
}

/// The log index of the shard's last erasure. Zero for none.
pub(crate) fn last_erasure(table: &TableView) -> u64 {
    table.pinned(LAST).map_or(0, count_in)
}

/// Removes all records and reminders of an entity, and leaves its tombstone.
pub(super) fn erase_records(
    table: &mut RecordTable,
    outbox: &mut Outbox,
    entity: &str,
    erased_ms: u64,
    index: LogIndex,
) {
    remove_records(table, outbox, entity, &SideRecord::ALL);
    table.erase_side_records(entity);
    add_tombstone(table, entity, erased_ms);
    table.save(LAST, &index.0.to_le_bytes());
}

/// Removes the state, workflows and reminders of an entity.
pub(super) fn expire_records(table: &mut RecordTable, outbox: &mut Outbox, entity: &str) {
    remove_records(table, outbox, entity, &SideRecord::OF_WORKFLOWS);
    table.expire_side_records(entity);
}

fn removal_of(entity: &str, time: String) -> ShardChange {
    ShardChange::Entity { name: [TOMBSTONES, entity].concat(), deed: EntityAction::Forget(time) }
}

/// Removes the entity's state and reminders, and the reminders of these side records.
fn remove_records(table: &mut RecordTable, outbox: &mut Outbox, entity: &str, sides: &[SideRecord]) {
    for side in sides {
        let prefix = side.name(entity, "");
        // The id of another entity may continue this one with a line feed.
        let own = outbox.reminded(&prefix).filter(|name| split_owner(name).0 == entity);
        let mut names: Vec<_> = own.map(|name| rank_of(name.to_owned())).collect();
        names.sort_unstable();
        for (_, name) in names {
            outbox.send_now(&name, AT_ERASURE);
            outbox.forget_all(&name);
        }
    }
    table.remove(entity);
    table.remove(&counter_of(entity));
    outbox.forget_all(entity);
}
