//! Removes all records of one owner, without reading their names from the disk.

use crate::persistence::side_records::{FAR_REMINDERS, SideRecord, entity_of, split_owner};
use crate::persistence::table::record_table::RecordTable;

impl RecordTable {
    /// Removes all side records and far reminders of an entity. Those that are only on the disk are counted until all runs merge.
    pub(crate) fn remove_side_records(&mut self, entity: &str) {
        for side in SideRecord::ALL {
            let prefix = side.name(entity, "");
            // The id of another entity may continue this one with a line feed.
            let own = self.names_in_memory(&prefix, None).filter(|name| split_owner(name).0 == entity);
            own.map(str::to_owned).collect::<Vec<_>>().iter().for_each(|name| self.remove(name));
        }
        for owners in [[entity, "\n"].concat(), SideRecord::Open.name(entity, "")] {
            self.remove_far_slots(&owners, &|owner| entity_of(owner) == entity);
        }
        self.mark_erased(entity);
    }

    pub(crate) fn remove_far_reminders(&mut self, owner: &str) {
        self.remove_far_slots(&[owner, "\n"].concat(), &|it| it == owner);
        self.mark_erased(&[FAR_REMINDERS, owner].concat());
    }

    fn remove_far_slots(&mut self, owners: &str, is_own: &dyn Fn(&str) -> bool) {
        let prefix = [FAR_REMINDERS, owners].concat();
        let found = self.names_in_memory(&prefix, None).filter(|name| is_own(split_owner(name).0));
        Vec::from_iter(found.map(str::to_owned)).iter().for_each(|name| self.remove(name));
    }
}
