//! Removes all records of one owner, without reading their names from the disk.
//!
//! Slots are removed at once. The tombstone of the owner hides the other records, which are counted until all runs merge.

use crate::persistence::side_records::{FAR_REMINDERS, SideRecord, entity_of, owning_entity, split_owner};
use crate::persistence::table::format::EXPIRED_OWNERS;
use crate::persistence::table::record_table::RecordTable;

impl RecordTable {
    /// Removes all side records and far reminders of an entity.
    pub(crate) fn erase_side_records(&mut self, entity: &str) {
        self.remove_side_slots(entity, &SideRecord::ALL);
        self.mark_erased(entity);
    }

    /// Removes the workflows and far reminders of an entity.
    pub(crate) fn expire_side_records(&mut self, entity: &str) {
        self.remove_side_slots(entity, &SideRecord::OF_WORKFLOWS);
        self.mark_erased(&[EXPIRED_OWNERS, entity].concat());
    }

    /// The owner is an entity or a workflow's record.
    pub(crate) fn remove_far_reminders(&mut self, owner: &str) {
        let names = self.owned_slots(entity_of(owner), &[FAR_REMINDERS, owner, "\n"].concat());
        names.iter().filter(|name| split_owner(name).0 == owner).for_each(|name| self.remove(name));
        self.mark_erased(&[FAR_REMINDERS, owner].concat());
    }

    /// Removes the counts of used ids of all entities of a kind.
    pub(crate) fn remove_used_ids(&mut self, kind: &str) {
        let owner = [SideRecord::Uses.prefix(), kind].concat();
        let names = Vec::from_iter(self.names_in_memory(&[&owner, "/"].concat(), None).map(str::to_owned));
        names.iter().for_each(|name| self.remove(name));
        self.mark_erased(&owner);
    }

    fn remove_side_slots(&mut self, entity: &str, sides: &[SideRecord]) {
        if self.owner_buckets.of(entity).next().is_none() {
            return;
        }
        let far_owners = [[entity, "\n"].concat(), SideRecord::Open.name(entity, "")];
        let far_prefixes = far_owners.map(|owners| [FAR_REMINDERS, &owners].concat());
        for prefix in sides.iter().map(|side| side.name(entity, "")).chain(far_prefixes) {
            self.owned_slots(entity, &prefix).iter().for_each(|name| self.remove(name));
        }
    }

    /// The names with this prefix of an entity's records in memory.
    fn owned_slots(&self, entity: &str, prefix: &str) -> Vec<String> {
        let slots = self.owner_buckets.of(entity).flat_map(|it| self.buckets[it].sorted(prefix, None, None));
        // The id of another entity may continue this one with a line feed.
        let own = slots
            .filter(|(name, slot)| self.record_in(slot).is_some() && owning_entity(name) == Some(entity));
        own.map(|(name, _)| name.to_owned()).collect()
    }
}
