//! The runs of a shard, and searches for a record in them.
//!
//! The oldest run is a whole snapshot. Each later one has the head, all pinned records, and the changes of the others.
//! It names the full segments of feeds that older runs have, by appending nothing to them.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_storage::{SnapshotContent, SnapshotFile};

use crate::persistence::block_sample::BlockSample;
use crate::persistence::framing::invalid;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::file::{RowFile, RowSection};
use crate::persistence::table::counts::RecordCounts;
use crate::persistence::table::file_layout::{JournalStart, RunSummary};
use crate::persistence::table::format::{JoinedRow, NameHash, RecordEffect, RecordExpiry, TableRow};
use crate::persistence::table::table_file::{FileRead, LastBlock, TableFile};

/// One step of the background check reads so many bytes.
const CHECKED_BYTES: u64 = 1 << 20;

/// Adjacent runs. A flush or a merge makes a new value.
pub(crate) struct TableRuns {
    /// The oldest first. There is at least one.
    pub(crate) files: Vec<Arc<TableFile>>,
    pub(super) read: FileRead,
    /// The last estimate for their records and rows, and the log index at that time.
    pub(crate) dead_bytes: AtomicU64,
    pub(crate) estimated_at: AtomicU64,
}

/// Searches runs. For names in the order of records, it reads each block once.
pub(super) struct RecordSearch<'a> {
    files: &'a [Arc<TableFile>],
    read: FileRead,
    last: Vec<LastBlock>,
}

impl TableRuns {
    /// All runs of a shard, once the start of the newest is read. Fails unless each follows the one before. Blocks.
    pub(crate) fn open(newest: &mut SnapshotContent, position: u64, start: JournalStart) -> io::Result<Self> {
        let mut files = Vec::new();
        for older in &mut newest.older {
            files.push(TableFile::open(older)?);
        }
        files.push(TableFile::open_behind(newest, position, start)?);
        let is_complete = files[0].start.section != RowSection::Changes
            && files.windows(2).all(|pair| pair[1].after == pair[0].meta.index.0);
        if is_complete { Ok(Self::new(files, SnapshotFile::read)) } else { Err(invalid("a run is missing")) }
    }

    pub(crate) fn new(files: Vec<Arc<TableFile>>, read: FileRead) -> Self {
        Self { files, read, dead_bytes: AtomicU64::new(0), estimated_at: AtomicU64::new(0) }
    }

    /// A run of changes follows the older ones, and a whole snapshot replaces them.
    pub(crate) fn after_flush(older: Option<&Self>, file: Arc<TableFile>) -> Self {
        debug_assert!(file.after == 0 || older.is_some_and(|it| it.newest().meta.index.0 == file.after));
        match older.filter(|_| file.after > 0) {
            Some(older) => older.replacing(older.files.len()..older.files.len(), file),
            None => Self::new(vec![file], SnapshotFile::read),
        }
    }

    /// The same with one run in the place of these.
    pub(crate) fn replacing(&self, replaced: Range<usize>, file: Arc<TableFile>) -> Self {
        let files = [&self.files[..replaced.start], &[file][..], &self.files[replaced.end..]].concat();
        let runs = Self::new(files, self.read);
        if replaced.start > 0 {
            let freed = self.bytes().saturating_sub(runs.bytes());
            runs.dead_bytes
                .store(self.dead_bytes.load(Ordering::Relaxed).saturating_sub(freed), Ordering::Relaxed);
        }
        runs
    }

    pub(crate) fn newest(&self) -> &TableFile {
        &self.files[self.files.len() - 1]
    }

    /// The size of their files.
    pub(crate) fn bytes(&self) -> u64 {
        self.files.iter().map(|it| it.file.length()).sum()
    }

    /// The memory of the tombstones of owners and ranges.
    pub(crate) fn tombstone_bytes(&self) -> usize {
        self.files.iter().map(|it| it.tombstone_bytes).sum()
    }

    /// The newest first.
    pub(crate) fn row_files(&self) -> Vec<Arc<RowFile>> {
        self.files.iter().rev().filter_map(|it| it.rows.clone()).collect()
    }

    /// Whether only a whole snapshot can follow, after damage or a failed rename.
    pub(crate) fn need_rewrite(&self) -> bool {
        self.files.iter().any(|it| it.file.damage().is_some() || it.is_in_doubt.load(Ordering::Relaxed))
    }

    /// The file for a step of the background check. Each gets steps in proportion to its size.
    pub(crate) fn checked_at(&self, step: usize) -> Option<Arc<SnapshotFile>> {
        let mut steps = self
            .files
            .iter()
            .flat_map(|it| std::iter::repeat_n(it, it.file.length().div_ceil(CHECKED_BYTES) as usize));
        let at = step.checked_rem(steps.clone().count())?;
        steps.nth(at).map(|it| it.file.clone())
    }

    /// That of the run into which these merge, without the rows.
    pub(crate) fn summary(&self) -> RunSummary {
        // The type of the table's own tombstones, because each type of map takes much code.
        let mut erased = BTreeMap::<Box<str>, u32>::new();
        erased.extend(self.files.iter().flat_map(|it| &it.erased).map(|owner| (owner.clone(), 0)));
        let erased = erased.keys().cloned().collect();
        RunSummary { after: self.files[0].after, counts: self.counts(), erased, cleared: Vec::new() }
    }

    /// About how many bytes a merge of all runs drops, apart from rows. `is_dead` knows the changes in memory. Blocks.
    pub(crate) fn estimate_dead(&self, is_dead: &dyn Fn(&str, RecordExpiry) -> bool) -> io::Result<u64> {
        let (mut sample, mut dead) = (BlockSample::new(self.files.iter().map(|it| it.disk_bytes).sum()), 0);
        for (at, file) in self.files.iter().enumerate() {
            let mut newer = RecordSearch::new(&self.files[at + 1..], SnapshotFile::sample);
            dead += file.estimate_dead(&mut sample, &mut |row| {
                Ok(row.effect == RecordEffect::Remove
                    || is_dead(row.name, row.expiry)
                    || newer.find(row.name)?.is_some_and(|it| it.effect != RecordEffect::Append))
            })?;
            if !newer.files.is_empty() {
                // Its head and pinned records, and the segments that their feeds have dropped.
                let segments: usize =
                    file.segments().filter(|(name, _)| !is_dead(name, None)).map(|it| it.1).sum();
                let rows = file.rows.as_ref().map_or(0, |rows| rows.disk_bytes);
                dead += file.file.length().saturating_sub(file.disk_bytes + rows + segments as u64);
            }
        }
        Ok(dead)
    }

    pub(super) fn counts(&self) -> RecordCounts {
        let mut counts = RecordCounts::default();
        self.files.iter().for_each(|file| counts.absorb(file.counts()));
        counts
    }

    pub(super) fn may_contain(&self, name: &str) -> bool {
        let hash = NameHash::of(name);
        self.files.iter().any(|file| file.may_contain(hash))
    }

    /// Blocks if `read` does.
    pub(super) fn find(
        &self,
        name: &str,
        read: FileRead,
    ) -> io::Result<Option<(EntityRecord, RecordExpiry)>> {
        let mut search = RecordSearch::new(&self.files, read);
        let Some(row) = search.find(name)?.filter(|it| it.effect != RecordEffect::Remove) else {
            return Ok(None);
        };
        let record =
            EntityRecord::from_bytes(row.parts.into_owned()).ok_or_else(|| invalid("a malformed record"))?;
        Ok(Some((record, row.expiry)))
    }

    /// The newest stored form of a full segment.
    pub(super) fn segment(&self, name: &str) -> Option<EntityRecord> {
        self.files.iter().rev().find_map(|file| file.segment(name))
    }
}

impl<'a> RecordSearch<'a> {
    pub(super) fn new(files: &'a [Arc<TableFile>], read: FileRead) -> Self {
        Self { files, read, last: vec![None; files.len()] }
    }

    /// Blocks.
    pub(super) fn find(&mut self, name: &str) -> io::Result<Option<JoinedRow<'_>>> {
        let (hash, mut joined) = (NameHash::of(name), None::<JoinedRow<'_>>);
        for (file, last) in self.files.iter().zip(&mut self.last).rev() {
            if file.may_contain(hash)
                && let Some(row) = file.find(name, self.read, last)?
            {
                joined = Some(JoinedRow::add(joined, row));
            }
            if file.erases(name) {
                joined = Some(JoinedRow::add(joined, TableRow::TOMBSTONE));
            }
            if joined.as_ref().is_some_and(|it| it.effect != RecordEffect::Append) {
                break;
            }
        }
        Ok(joined)
    }
}
