//! The state of one name in memory: a change since the snapshot, or a cached copy.

use crate::persistence::record::EntityRecord;
use crate::persistence::table::format::{RecordExpiry, is_full_segment, is_pinned};

/// About how much memory a slot takes beside its name and its bytes, and a page beside that.
const SLOT_BYTES: usize = 176;
const PAGE_BYTES: usize = 200;
/// Fewer bytes stay in memory: what leads to them on the disk would take as much.
const PAGE_BYTES_MIN: usize = 128;
/// Paging out smaller records costs more writes than the larger runs save in merges.
const SMALL_BYTES_MAX: usize = 2 << 10;

#[derive(Clone, Default)]
pub(super) struct TableSlot {
    /// `None` if there is no such record.
    pub(super) record: Option<EntityRecord>,
    pub(super) expiry: RecordExpiry,
    /// Zero if `record` replaces the file's. Otherwise its bytes from this offset on are events that follow the file's record.
    pub(super) tail_from: u32,
    /// The generations in which the slot was made and last changed. Zero for a copy from the file.
    pub(super) made: u32,
    pub(super) changed: u32,
    pub(super) in_file: InFile,
    /// Whether it stands in the queue for paging.
    pub(super) is_queued: bool,
}

/// What the file has under a slot's name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum InFile {
    #[default]
    Nothing,
    /// The filter passes the name, so it counts as `Lasting` until it is read.
    Unknown,
    Lasting,
    Expiring,
}

/// The memory of a table's slots, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlotUsage {
    /// A flush turns these into `cached`.
    pub(crate) changes: usize,
    pub(crate) cached: usize,
    pub(crate) pinned: usize,
    /// The part of all three that could be paged out.
    pub(super) pageable: usize,
    /// The part of that in small records that wait for a flush.
    pub(crate) small_changes: usize,
    /// About how many bytes the changed records take in a snapshot.
    pub(crate) unmerged: usize,
}

impl TableSlot {
    /// The record's expiry, if there is a record.
    pub(super) fn presence(&self) -> Option<RecordExpiry> {
        self.record.as_ref().map(|_| self.expiry)
    }

    /// The bytes that paging it out would free.
    pub(super) fn pageable(&self) -> usize {
        self.record.as_ref().map(|it| it.bytes().len()).filter(|bytes| *bytes >= PAGE_BYTES_MIN).unwrap_or(0)
    }

    /// Whether it is a full segment of a feed that the runs have, with the generations up to `merged`.
    pub(super) fn is_stored_segment(&self, name: &str, merged: u32) -> bool {
        let length = self.record.as_ref().map_or(0, |it| it.bytes().len() + it.paged_bytes());
        self.changed <= merged && is_full_segment(name, length)
    }

    /// Whether the file, which has the generations up to `merged`, makes it unnecessary.
    pub(super) const fn is_cached(&self, name: &str, merged: u32) -> bool {
        self.changed <= merged && !is_pinned(name)
    }
}

impl InFile {
    pub(super) const fn of(presence: Option<RecordExpiry>) -> Self {
        match presence {
            None => Self::Nothing,
            Some(None) => Self::Lasting,
            Some(Some(_)) => Self::Expiring,
        }
    }
}

impl SlotUsage {
    /// Counts all changes as cached.
    pub(super) const fn flushed(self) -> Self {
        Self { changes: 0, cached: self.cached + self.changes, small_changes: 0, unmerged: 0, ..self }
    }

    /// Adds (1) or removes (-1) a slot.
    pub(super) fn add(&mut self, name: &str, slot: &TableSlot, merged: u32, by: isize) {
        let record = slot.record.as_ref().map_or(0, |it| it.bytes().len() + it.page_count() * PAGE_BYTES);
        let sum = if is_pinned(name) {
            &mut self.pinned
        } else if slot.changed <= merged {
            &mut self.cached
        } else {
            let stored =
                slot.record.as_ref().map_or(0, |it| 8 + name.len() + it.bytes().len() + it.paged_bytes());
            self.unmerged = self.unmerged.saturating_add_signed(by * stored as isize);
            if slot.pageable() <= SMALL_BYTES_MAX {
                self.small_changes = self.small_changes.saturating_add_signed(by * slot.pageable() as isize);
            }
            &mut self.changes
        };
        *sum = sum.saturating_add_signed(by * (SLOT_BYTES + name.len() + record) as isize);
        self.pageable = self.pageable.saturating_add_signed(by * slot.pageable() as isize);
    }
}
