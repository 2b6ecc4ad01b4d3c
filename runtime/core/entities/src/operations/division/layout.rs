//! The shards of a pool before and after a division, and the entity that each record and row follows.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use synod_cluster::schema_rows::unique_owners;

use crate::features::indexes::layout::{CLAIMS, IndexRows};
use crate::naming::placement_key::shard_of;
use crate::naming::pool::PoolName;
use crate::persistence::far_reminders::FAR_MARK;
use crate::persistence::feed_segments::FEEDS;
use crate::persistence::rows::keys::RowSpace;
use crate::persistence::sequential::JournalEntry;
use crate::persistence::side_records::{FAR_REMINDERS, entity_of, split_owner};
use crate::persistence::tombstones::{LAST, erased_entity};

pub(super) struct PoolDivision {
    pub(super) name: PoolName,
    pub(super) before: u32,
    pub(super) after: u32,
    /// The kind that declares each unique value. Its rows have only the owner's id.
    owner_kinds: BTreeMap<String, String>,
}

impl PoolDivision {
    pub(super) fn new(name: PoolName, (before, after): (u32, u32), schemas: &[u8]) -> Self {
        Self { name, before, after, owner_kinds: unique_owners(schemas) }
    }

    pub(super) const fn children(&self, parent: u32) -> Range<u32> {
        let factor = self.after / self.before;
        parent * factor..(parent + 1) * factor
    }

    pub(super) fn child_of(&self, entity: &str) -> u32 {
        shard_of(entity.as_bytes(), self.after)
    }

    /// The children that get an entry as it is. Unknown data is an error, so that none is lost.
    pub(super) fn heirs(&self, parent: u32, entry: &JournalEntry<'_>) -> io::Result<Range<u32>> {
        let all = self.children(parent);
        let child = match entry {
            JournalEntry::Row { key, .. } if RowSpace::Transactions.strip(key).is_some() => return Ok(0..0),
            JournalEntry::Record(row) if row.name.starts_with(FEEDS) => return Ok(0..0),
            _ if self.before == self.after => return Ok(all),
            JournalEntry::Row { key, .. } if RowSpace::IndexHeads.strip(key).is_some() => return Ok(all),
            JournalEntry::Record(row) if is_shared(row.name) => return Ok(all),
            JournalEntry::Row { key, .. } => self.child_of_row(key),
            JournalEntry::Record(row) => owner_of(row.name).map(|entity| self.child_of(entity)),
        };
        child.filter(|child| all.contains(child)).map(|child| child..child + 1).ok_or_else(|| {
            let name = match entry {
                JournalEntry::Row { key, .. } => key.escape_ascii().to_string(),
                JournalEntry::Record(row) => row.name.escape_debug().to_string(),
            };
            io::Error::other(format!(
                "the entity of `{name:.100}` is unknown: a later version wrote it, or the schema of its kind was deleted"
            ))
        })
    }

    fn child_of_row(&self, key: &[u8]) -> Option<u32> {
        if let Some((entity, _)) = RowSpace::Collections.split(key).or(RowSpace::KeyLogs.split(key)) {
            return Some(self.child_of(entity));
        }
        let (kind, id) = if let Some(claim) = RowSpace::Claims.strip(key) {
            let (unique, id) = str::from_utf8(claim).ok()?.split_once('/')?;
            (self.owner_kinds.get(unique)?.as_str(), id)
        } else {
            let (IndexRows { kind, name }, id) = IndexRows::of_row(key)?;
            (if name == CLAIMS { self.owner_kinds.get(kind)?.as_str() } else { kind }, id)
        };
        Some(self.child_of(&[kind, "/", id].concat()))
    }
}

/// The names of the marks of collections and tombstones, and of the epochs of kinds, continue [`FAR_MARK`].
fn is_shared(record: &str) -> bool {
    record == LAST || record.starts_with(FAR_MARK) || record.starts_with("#:o/")
}

fn owner_of(record: &str) -> Option<&str> {
    let owner = if record.starts_with(FAR_REMINDERS) { split_owner(record).0 } else { record };
    let owner = entity_of(erased_entity(owner).unwrap_or(owner));
    (!owner.starts_with("#:")).then(|| owner.strip_prefix('#').unwrap_or(owner))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::annotations::counter_of;
    use crate::persistence::far_reminders::far_name;
    use crate::persistence::side_records::SideRecord;
    use crate::persistence::tombstones::{TOMBSTONES, stored_tombstone};

    #[test]
    fn each_record_follows_its_entity_and_an_unknown_one_has_none() {
        let entity = "cart/a\n#b/c";
        let mut records = vec![entity.to_owned(), counter_of(entity), [TOMBSTONES, entity].concat()];
        records.push(stored_tombstone(entity));
        records.extend(SideRecord::ALL.map(|side| side.name(entity, "x/y")));
        records.extend(far_name(entity, "due"));
        records.extend(far_name(&SideRecord::Open.name(entity, "flow"), "timer"));
        for record in &records {
            assert_eq!((owner_of(record), is_shared(record)), (Some(entity), false), "{record}");
        }
        assert_eq!(owner_of("#:z/cart/a"), None);
    }
}
