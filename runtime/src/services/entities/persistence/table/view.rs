//! Reads the records of a shard. A clone stays as it is while the table changes, and can be read on another thread.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use bytes::Bytes;

use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::side_records::{
    FAR_REMINDERS, SideRecord, entity_of, split_owner,
};
use crate::services::entities::persistence::table::format::{
    BUCKETS, RecordExpiry, TableRow, bucket_of, is_expired, is_pinned,
};
use crate::services::entities::persistence::table::lookup::{RecordLookup, UnreadRecord, joined};
use crate::services::entities::persistence::table::slot::TableSlot;
use crate::services::entities::persistence::table::table_file::TableFile;
use crate::storage::SnapshotFile;

#[derive(Clone)]
pub(crate) struct TableView {
    /// A write to a bucket copies it while a clone exists.
    pub(super) buckets: Vec<Arc<BTreeMap<Box<str>, TableSlot>>>,
    pub(super) file: Option<Arc<TableFile>>,
    /// Whether the slots have all records, so that the file is not read.
    pub(super) is_complete: bool,
    /// Entities whose side records in the file are erased, each with the generation of the erasure.
    /// Also owners whose far reminders are removed, behind the prefix of those.
    pub(super) erased: Arc<BTreeMap<Box<str>, u32>>,
    /// The log time of the last expiry.
    pub(super) now: u64,
}

/// A record that a scan has met.
pub(crate) struct ScannedRecord<'a> {
    pub(crate) name: &'a str,
    pub(crate) expiry: RecordExpiry,
    stored: Option<TableRow<'a>>,
    rest: Option<(&'a EntityRecord, u32)>,
}

/// Takes each record of a scan, and says whether the scan goes on.
pub(crate) type ScanVisitor<'a> = &'a mut dyn FnMut(ScannedRecord<'_>) -> io::Result<ControlFlow<()>>;

impl Default for TableView {
    fn default() -> Self {
        let buckets = vec![Arc::default(); BUCKETS];
        Self { buckets, file: None, is_complete: true, erased: Arc::default(), now: 0 }
    }
}

impl TableView {
    pub(crate) fn lookup(&self, name: &str) -> RecordLookup {
        let unread = |file, rest| RecordLookup::Unread(UnreadRecord { file, rest, now: self.now });
        let Some(slot) = self.slot(name) else {
            let file = self.file_with(name);
            return file.map_or(RecordLookup::Known(None), |file| unread(Some(file.clone()), None));
        };
        match self.record_in(slot) {
            Some(tail) if slot.tail_from > 0 => {
                unread(self.file.clone(), Some((tail.clone(), slot.tail_from)))
            }
            Some(record) if record.page_count() > 0 => unread(None, Some((record.clone(), 0))),
            record => RecordLookup::Known(record.cloned()),
        }
    }

    /// A whole record. Blocks.
    pub(crate) fn read(&self, name: &str) -> io::Result<Option<EntityRecord>> {
        self.lookup(name).read(name)
    }

    /// A [pinned](is_pinned) record.
    pub(crate) fn pinned(&self, name: &str) -> Option<&EntityRecord> {
        debug_assert!(is_pinned(name), "{name} may be on the disk");
        self.slot(name)?.record.as_ref()
    }

    /// The names with this prefix that follow `last`, of the records that have a slot. All pinned ones do.
    pub(crate) fn names_in_memory<'a>(
        &'a self,
        prefix: &'a str,
        last: Option<&'a str>,
    ) -> impl Iterator<Item = &'a str> {
        let slots = buckets_after(last).flat_map(move |(bucket, last)| self.slots_of(bucket, prefix, last));
        slots.filter(|(_, slot)| self.record_in(slot).is_some()).map(|(name, _)| name)
    }

    /// Reads the records with this prefix that follow `last`, which need not exist. The order is the same on all replicas.
    /// Gives the name at which `visit` stopped. Blocks.
    pub(crate) fn scan(
        &self,
        prefix: &str,
        last: Option<&str>,
        visit: ScanVisitor<'_>,
    ) -> io::Result<Option<String>> {
        self.scan_readable(prefix, last, visit, &mut Err)
    }

    /// The same, but it skips blocks that cannot be read if `on_fault` succeeds.
    pub(crate) fn scan_readable(
        &self,
        prefix: &str,
        last: Option<&str>,
        visit: ScanVisitor<'_>,
        on_fault: &mut dyn FnMut(io::Error) -> io::Result<()>,
    ) -> io::Result<Option<String>> {
        for (bucket, last) in buckets_after(last).take_while(|(bucket, _)| *bucket < self.buckets.len()) {
            if let Some(name) = self.scan_bucket(bucket, prefix, last, visit, on_fault)? {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// A view only for a scan after `last`, which ends after about one in `parts` of all records. Writes to the rest copy nothing.
    /// Also gives whether that scan reaches the table's end.
    pub(crate) fn part_after(mut self, last: Option<&str>, parts: usize) -> (Self, bool) {
        let first = last.map_or(0, bucket_of);
        let end = first + 2 + BUCKETS / parts.max(1);
        self.buckets.truncate(end);
        self.buckets[..first].fill(Arc::default());
        (self, end >= BUCKETS)
    }

    /// The file, whether it is needed or not.
    pub(crate) fn file(&self) -> Option<Arc<SnapshotFile>> {
        self.file.as_ref().map(|table| table.file.clone())
    }

    pub(crate) fn table_file(&self) -> Option<Arc<TableFile>> {
        self.file.clone()
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.file.as_ref().is_some_and(|table| table.file.damage().is_some())
    }

    /// Whether some records are only in a damaged file, so that no merge can succeed.
    pub(crate) fn needs_other_replica(&self) -> bool {
        self.file.as_ref().is_some_and(|table| table.file.has_failed_read())
    }

    pub(crate) const fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub(super) fn slot(&self, name: &str) -> Option<&TableSlot> {
        self.buckets[bucket_of(name)].get(name)
    }

    /// The file, if it may have a record for a name without a slot.
    pub(super) fn file_with(&self, name: &str) -> Option<&Arc<TableFile>> {
        self.file_for(name).filter(|file| file.may_contain(name) && !self.is_erased(name))
    }

    fn file_for(&self, prefix: &str) -> Option<&Arc<TableFile>> {
        self.file.as_ref().filter(|_| !self.is_complete && !is_pinned(prefix))
    }

    fn is_erased(&self, name: &str) -> bool {
        if !self.erased.is_empty() && name.starts_with(FAR_REMINDERS) {
            let owner = split_owner(name).0;
            return [entity_of(owner), &name[..FAR_REMINDERS.len() + owner.len()]]
                .iter()
                .any(|it| self.erased.contains_key(*it));
        }
        !self.erased.is_empty()
            && SideRecord::ALL.iter().any(|side| name.starts_with(side.prefix()))
            && self.erased.contains_key(split_owner(name).0)
    }

    fn record_in<'a>(&self, slot: &'a TableSlot) -> Option<&'a EntityRecord> {
        slot.record.as_ref().filter(|_| !is_expired(slot.expiry, self.now))
    }

    fn slots_of<'a>(
        &'a self,
        bucket: usize,
        prefix: &'a str,
        last: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a str, &'a TableSlot)> {
        let from = last.filter(|last| *last >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let slots = self.buckets[bucket].range::<str, _>((from, Bound::Unbounded));
        slots.map(|(name, slot)| (&**name, slot)).take_while(move |(name, _)| name.starts_with(prefix))
    }

    fn scan_bucket(
        &self,
        bucket: usize,
        prefix: &str,
        last: Option<&str>,
        visit: ScanVisitor<'_>,
        on_fault: &mut dyn FnMut(io::Error) -> io::Result<()>,
    ) -> io::Result<Option<String>> {
        let mut slots = self.slots_of(bucket, prefix, last).peekable();
        let mut stops_at = |name: &str, slot: Option<&TableSlot>, stored: Option<TableRow<'_>>| {
            self.scanned(name, slot, stored).map_or(Ok(false), |record| visit(record).map(|it| it.is_break()))
        };
        if let Some(file) = self.file_for(prefix) {
            let mut blocks = file.blocks_of(bucket, prefix, last.unwrap_or_default().max(prefix));
            while let Some(read) = file.read_next(&mut blocks).transpose() {
                let bytes = read.or_else(|error| on_fault(error).map(|()| Bytes::new()))?;
                let mut rest = &bytes[..];
                while !rest.is_empty() {
                    let row = TableRow::take(&mut rest)?;
                    if !row.name.starts_with(prefix) || Some(row.name) <= last {
                        continue;
                    }
                    while let Some((name, slot)) = slots.next_if(|(name, _)| *name < row.name) {
                        if stops_at(name, Some(slot), None)? {
                            return Ok(Some(name.to_owned()));
                        }
                    }
                    let slot = slots.next_if(|(name, _)| *name == row.name).map(|(_, slot)| slot);
                    if stops_at(row.name, slot, Some(row))? {
                        return Ok(Some(row.name.to_owned()));
                    }
                }
            }
        }
        for (name, slot) in slots {
            if stops_at(name, Some(slot), None)? {
                return Ok(Some(name.to_owned()));
            }
        }
        Ok(None)
    }

    fn scanned<'a>(
        &self,
        name: &'a str,
        slot: Option<&'a TableSlot>,
        stored: Option<TableRow<'a>>,
    ) -> Option<ScannedRecord<'a>> {
        let stored = stored.filter(|row| !is_expired(row.expiry, self.now) && !self.is_erased(name));
        let Some(slot) = slot else {
            return Some(ScannedRecord { name, expiry: stored?.expiry, stored, rest: None });
        };
        let (stored, rest) = (stored.filter(|_| slot.tail_from > 0), (self.record_in(slot)?, slot.tail_from));
        Some(ScannedRecord { name, expiry: slot.expiry, stored, rest: Some(rest) })
    }
}

impl ScannedRecord<'_> {
    /// Blocks if it has pages.
    pub(crate) fn record(&self) -> io::Result<EntityRecord> {
        let stored = self.stored.map(TableRow::record).transpose()?;
        match self.rest {
            Some((rest, from)) => joined(stored, rest, from),
            None => Ok(stored.unwrap_or_default()),
        }
    }

    /// The bytes of [`ScannedRecord::record`], without a copy if they are in one place.
    pub(crate) fn parts(&self) -> io::Result<Cow<'_, [u8]>> {
        Ok(match (self.stored, self.rest) {
            (Some(row), None) => row.parts.into(),
            (None, Some((record, 0))) if record.page_count() == 0 => record.bytes().into(),
            _ => self.record()?.bytes().to_vec().into(),
        })
    }

    /// About how many bytes the scan has read for it.
    pub(crate) fn bytes_read(&self) -> usize {
        self.name.len() + self.stored.map_or(0, |row| row.parts.len())
    }
}

/// The buckets from that of `last` on. The first one comes with `last`.
fn buckets_after(last: Option<&str>) -> impl Iterator<Item = (usize, Option<&str>)> {
    let first = last.map_or(0, bucket_of);
    (first..BUCKETS).map(move |bucket| (bucket, last.filter(|_| bucket == first)))
}
