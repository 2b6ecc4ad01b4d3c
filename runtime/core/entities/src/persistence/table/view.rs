//! Reads the records of a shard. A clone stays as it is while the table changes, and can be read on another thread.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use synod_storage::SnapshotFile;

use crate::persistence::record::EntityRecord;
use crate::persistence::table::file_layout::RunSummary;
use crate::persistence::table::format::{
    BUCKETS, NO_PARTS, RecordEffect, RecordExpiry, TableRow, bucket_of, has_erased_owner, is_expired,
    is_pinned,
};
use crate::persistence::table::lookup::{RecordLookup, UnreadRecord, joined};
use crate::persistence::table::run_scan::{LossVisitor, ScanLoss};
use crate::persistence::table::runs::{RecordSearch, TableRuns};
use crate::persistence::table::slot::{InFile, TableSlot};
use crate::persistence::table::slot_bucket::SlotBucket;
use crate::persistence::table::table_file::TableFile;

#[derive(Clone)]
pub(crate) struct TableView {
    /// A write to a bucket copies it while a clone exists.
    pub(super) buckets: Vec<Arc<SlotBucket>>,
    pub(super) file: Option<Arc<TableRuns>>,
    /// Whether the slots have all records, so that the file is not read.
    pub(super) is_complete: bool,
    /// The owners whose records in the file are [removed](has_erased_owner), each with the generation of the removal.
    pub(super) erased: Arc<BTreeMap<Box<str>, u32>>,
    /// The log time of the last expiry.
    pub(super) now: u64,
    /// If it is set, scans give a run of changes, without the slots up to this generation.
    pub(super) changes_after: Option<u32>,
}

/// A record that a scan has met.
pub(crate) struct ScannedRecord<'a> {
    pub(crate) name: &'a str,
    pub(crate) effect: RecordEffect,
    pub(crate) expiry: RecordExpiry,
    stored: Option<TableRow<'a>>,
    rest: Option<(&'a EntityRecord, u32)>,
}

/// Takes each record of a scan, and says whether the scan goes on.
pub(crate) type ScanVisitor<'a> = &'a mut dyn FnMut(ScannedRecord<'_>) -> io::Result<ControlFlow<()>>;

impl Default for TableView {
    fn default() -> Self {
        let buckets = vec![Arc::default(); BUCKETS];
        Self { buckets, file: None, is_complete: true, erased: Arc::default(), now: 0, changes_after: None }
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
        let slots = buckets_after(last)
            .flat_map(move |(bucket, last)| self.buckets[bucket].sorted(prefix, last, None));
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
        self.scan_readable(prefix, last, visit, &mut |loss| match loss {
            ScanLoss::Block(_, error) => Err(error),
            ScanLoss::Record(_) => Ok(()),
        })
    }

    /// The same, but it skips blocks that cannot be read if `on_fault` succeeds.
    pub(crate) fn scan_readable(
        &self,
        prefix: &str,
        last: Option<&str>,
        visit: ScanVisitor<'_>,
        on_fault: LossVisitor<'_>,
    ) -> io::Result<Option<String>> {
        for (bucket, last) in buckets_after(last).take_while(|(bucket, _)| *bucket < self.buckets.len()) {
            if let Some(name) = self.scan_bucket(bucket, prefix, last, visit, on_fault)? {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Whether the count of the records with this prefix may be too low. Filters also pass the names of deleted records.
    pub(crate) fn has_unconfirmed(&self, prefix: &str) -> bool {
        self.has_slot(prefix, &|slot| slot.in_file == InFile::Unknown)
    }

    /// Whether memory has a record with this prefix.
    pub(crate) fn has_in_memory(&self, prefix: &str) -> bool {
        self.has_slot(prefix, &|slot| self.record_in(slot).is_some())
    }

    /// Whether any record has this prefix. Blocks.
    pub(crate) fn has_record(&self, prefix: &str) -> io::Result<bool> {
        Ok(self.scan(prefix, None, &mut |_| Ok(ControlFlow::Break(())))?.is_some())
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

    /// The runs, whether they are needed or not.
    pub(crate) fn runs(&self) -> Option<Arc<TableRuns>> {
        self.file.clone()
    }

    /// The same, the oldest first.
    pub(crate) fn files(&self) -> &[Arc<TableFile>] {
        self.file.as_ref().map_or(&[][..], |runs| &runs.files[..])
    }

    /// The size of their files.
    pub(crate) fn stored_bytes(&self) -> u64 {
        self.file.as_ref().map_or(0, |runs| runs.bytes())
    }

    /// The size of the records in them.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.files().iter().map(|file| file.disk_bytes).sum()
    }

    pub(crate) fn damage(&self) -> Option<&str> {
        self.files().iter().find_map(|it| it.file.damage())
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.damage().is_some()
    }

    /// Whether some records are only in a damaged file, so that no merge can succeed.
    pub(crate) fn needs_other_replica(&self) -> bool {
        self.files().iter().any(|it| it.file.has_failed_read())
    }

    /// The summary for a flush of these changes, without the rows. It reads the old records that memory knows too little of. Blocks.
    pub(crate) fn summary_above(&self, older: &TableRuns) -> io::Result<RunSummary> {
        let (after, erased) = (older.newest().meta.index.0, self.erased.keys().cloned().collect());
        let mut summary = RunSummary { after, erased, ..RunSummary::default() };
        let mut search = RecordSearch::new(&older.files, SnapshotFile::sample);
        summary.counts.expire(self.now);
        for (name, slot) in self.buckets.iter().flat_map(|bucket| bucket.sorted("", None, self.changes_after))
        {
            if is_pinned(name) || Some(slot.changed) <= self.changes_after {
                continue;
            }
            let stored = match slot.in_file {
                InFile::Nothing => None,
                InFile::Lasting => Some(None),
                InFile::Unknown | InFile::Expiring => {
                    search.find(name)?.filter(|it| it.effect != RecordEffect::Remove).map(|it| it.expiry)
                }
            };
            stored.into_iter().for_each(|expiry| summary.counts.add(name, expiry, -1));
            slot.presence().into_iter().for_each(|expiry| summary.counts.add(name, expiry, 1));
        }
        Ok(summary)
    }

    pub(super) fn slot(&self, name: &str) -> Option<&TableSlot> {
        self.buckets[bucket_of(name)].get(name.as_bytes())
    }

    /// The runs, if they may have a record for a name without a slot.
    pub(super) fn file_with(&self, name: &str) -> Option<&Arc<TableRuns>> {
        self.file_for(name).filter(|file| file.may_contain(name) && !self.is_erased(name))
    }

    /// A bucket to change, and the runs in which a name without a slot may have a record.
    pub(super) fn bucket_and_runs(
        &mut self,
        bucket: usize,
        name: &str,
    ) -> (&mut SlotBucket, Option<&Arc<TableRuns>>) {
        let needs_runs = self.file_for(name).is_some() && !self.is_erased(name);
        (Arc::make_mut(&mut self.buckets[bucket]), self.file.as_ref().filter(|_| needs_runs))
    }

    fn file_for(&self, prefix: &str) -> Option<&Arc<TableRuns>> {
        self.file.as_ref().filter(|_| !self.is_complete && !is_pinned(prefix))
    }

    fn is_erased(&self, name: &str) -> bool {
        !self.erased.is_empty() && has_erased_owner(name, &|owner| self.erased.contains_key(owner))
    }

    pub(super) fn record_in<'a>(&self, slot: &'a TableSlot) -> Option<&'a EntityRecord> {
        slot.record.as_ref().filter(|_| !is_expired(slot.expiry, self.now))
    }

    /// Whether a slot with this prefix meets a condition. It sorts nothing.
    fn has_slot(&self, prefix: &str, holds: &dyn Fn(&TableSlot) -> bool) -> bool {
        let mut slots = self.buckets.iter().flat_map(|bucket| bucket.iter());
        slots.any(|(name, slot)| name.as_slice().starts_with(prefix.as_bytes()) && holds(slot))
    }

    fn scan_bucket(
        &self,
        bucket: usize,
        prefix: &str,
        last: Option<&str>,
        visit: ScanVisitor<'_>,
        on_fault: LossVisitor<'_>,
    ) -> io::Result<Option<String>> {
        let mut slots = self.buckets[bucket].sorted(prefix, last, self.changes_after).peekable();
        let mut stops_at = |name: &str, slot: Option<&TableSlot>, stored: Option<TableRow<'_>>| {
            self.scanned(name, slot, stored).map_or(Ok(false), |record| visit(record).map(|it| it.is_break()))
        };
        if let Some(runs) = self.file_for(prefix) {
            let mut visit_row = |row: TableRow<'_>| -> io::Result<Option<String>> {
                while let Some((name, slot)) = slots.next_if(|(name, _)| *name < row.name) {
                    if stops_at(name, Some(slot), None)? {
                        return Ok(Some(name.to_owned()));
                    }
                }
                let slot = slots.next_if(|(name, _)| *name == row.name).map(|(_, slot)| slot);
                Ok(stops_at(row.name, slot, Some(row))?.then(|| row.name.to_owned()))
            };
            if let Some(name) = runs.scan_bucket((bucket, prefix, last), &mut visit_row, on_fault)? {
                return Ok(Some(name));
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
        if let Some(generation) = self.changes_after {
            return ScannedRecord::change(name, slot, stored, generation);
        }
        let (effect, stored) = (RecordEffect::Put, stored.filter(|row| row.effect != RecordEffect::Remove));
        let stored = stored.filter(|row| !is_expired(row.expiry, self.now) && !self.is_erased(name));
        let Some(slot) = slot else {
            return Some(ScannedRecord { name, effect, expiry: stored?.expiry, stored, rest: None });
        };
        let (stored, rest) = (stored.filter(|_| slot.tail_from > 0), (self.record_in(slot)?, slot.tail_from));
        Some(ScannedRecord { name, effect, expiry: slot.expiry, stored, rest: Some(rest) })
    }
}

impl<'a> ScannedRecord<'a> {
    /// Tombstones and expired records stay, because they hide those of older runs.
    fn change(
        name: &'a str,
        slot: Option<&'a TableSlot>,
        stored: Option<TableRow<'a>>,
        generation: u32,
    ) -> Option<Self> {
        let Some(slot) = slot else {
            return stored.map(|row| Self {
                name,
                effect: row.effect,
                expiry: row.expiry,
                stored,
                rest: None,
            });
        };
        if slot.is_cached(name, generation) {
            return None;
        }
        let (effect, rest) = match &slot.record {
            None => (RecordEffect::Remove, None),
            Some(_) if slot.is_stored_segment(name, generation) => (RecordEffect::Append, None),
            Some(record) if slot.tail_from > 0 => (RecordEffect::Append, Some((record, slot.tail_from))),
            Some(record) => (RecordEffect::Put, Some((record, 0))),
        };
        Some(Self { name, effect, expiry: slot.expiry, stored: None, rest })
    }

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
            // A whole record, or a tail whose first bytes only say that it has no state.
            (None, Some((record, from))) if record.page_count() == 0 && from as usize <= NO_PARTS.len() => {
                record.bytes().into()
            }
            _ => self.record()?.bytes().to_vec().into(),
        })
    }

    /// Whether memory has only its last events. A scan that skips blocks may then lack its beginning.
    pub(crate) fn has_tail(&self) -> bool {
        self.rest.is_some_and(|(_, from)| from > 0)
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
