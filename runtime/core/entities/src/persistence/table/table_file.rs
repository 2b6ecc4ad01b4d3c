//! The records in one run. Memory has a filter, and the first name and the position of each block.
//!
//! That index is also stored beside the snapshot. If you change it, change the magic in `storage::snapshot::index_file`.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::log::SnapshotMeta;
use synod_storage::{SnapshotContent, SnapshotFile};
use synod_wire::{decode, encode_body};

use crate::persistence::block_sample::BlockSample;
use crate::persistence::filter::KeyFilter;
use crate::persistence::framing::{invalid, read_number};
use crate::persistence::pages::RecordPage;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::file::{RowBlockPlace, RowFile, RowFilters, RowSection};
use crate::persistence::table::counts::RecordCounts;
use crate::persistence::table::file_layout::{JournalStart, RunSummary};
use crate::persistence::table::format::{
    NameHash, RecordEffect, TableRow, bucket_of, has_erased_owner, is_full_segment, is_pinned,
};

/// Maximum size of a block with several records, and their number.
const BLOCK_BYTES: usize = 16 << 10;
const BLOCK_ROWS: usize = 96;
/// A larger block has one record, which an estimate judges by its name alone.
const SAMPLED_BYTES_MAX: usize = 128 << 10;
/// A run of changes with up to its shard's share of so many names has a filter of twice the size, which passes 1 in 13,000 others.
/// Most runs are that small, and each name that any of them passes makes a whole bundle wait for a read.
const DOUBLE_FILTER_NAMES_MAX: u32 = 1 << 20;

/// [`SnapshotFile::read`], or [`SnapshotFile::sample`] where memory may have the same records.
pub(crate) type FileRead = fn(&SnapshotFile, u64, usize) -> io::Result<Bytes>;
/// The number and the bytes of the block that the last search in a run has read.
pub(super) type LastBlock = Option<(usize, Bytes)>;

/// Its records never change.
pub(crate) struct TableFile {
    pub(crate) file: Arc<SnapshotFile>,
    pub(crate) meta: SnapshotMeta,
    /// The last entry of the run before. Zero for the oldest.
    pub(crate) after: u64,
    /// Where the journal begins in the file, and where its notes do.
    pub(crate) position: u64,
    notes_position: u64,
    pub(crate) start: JournalStart,
    index: TableIndex,
    /// The owners whose records in older runs are erased, in order.
    pub(super) erased: Vec<Box<str>>,
    pub(crate) rows: Option<Arc<RowFile>>,
    pub(super) memory_bytes: usize,
    pub(super) tombstone_bytes: usize,
    pub(super) disk_bytes: u64,
    pub(crate) is_merging: AtomicBool,
    pub(super) is_in_doubt: Arc<AtomicBool>,
}

#[derive(Serialize, Deserialize)]
struct TableIndex {
    /// Pinned records are in none of them.
    blocks: Vec<TableBlock>,
    filter: KeyFilter,
    counts: RecordCounts,
    /// The positions and lengths of the pinned rows that a start reads.
    pinned: Vec<(u64, usize)>,
    /// The full segments of feeds, with the position and length of their values.
    segments: Vec<(Box<str>, u64, usize)>,
    /// The position behind the last record.
    end: u64,
    /// Empty once the [`RowFile`] has them.
    rows: Vec<RowBlockPlace>,
}

/// Adjacent records of one bucket.
#[derive(Serialize, Deserialize)]
struct TableBlock {
    bucket: u8,
    first: Box<str>,
    position: u64,
    length: u32,
}

impl TableFile {
    /// Opens the run whose journal comes next. Blocks.
    pub(crate) fn open(content: &mut SnapshotContent) -> io::Result<Arc<Self>> {
        let (position, start) = (content.position(), JournalStart::read(content)?);
        Self::open_behind(content, position, start)
    }

    /// The same once its start is read, and perhaps its head.
    pub(crate) fn open_behind(
        content: &mut SnapshotContent,
        position: u64,
        start: JournalStart,
    ) -> io::Result<Arc<Self>> {
        let rows_position = position + JournalStart::BYTES + u64::from(start.head_bytes);
        let (mut index, filters) = TableIndex::open(content, &start, rows_position)?;
        let (file, mut summary, mut notes_position) = (content.file(), RunSummary::default(), index.end);
        if start.section == RowSection::Changes {
            let length = read_number(&mut &file.sample(index.end, 4)?[..])?;
            summary = decode(&file.sample(index.end + 4, length as usize)?, usize::MAX)
                .map_err(io::Error::other)?;
            index.counts = std::mem::take(&mut summary.counts);
            notes_position += 4 + u64::from(length);
        }
        index.blocks.shrink_to_fit();
        let RunSummary { after, erased, cleared, .. } = summary;
        let rows = RowFile::new(file.clone(), std::mem::take(&mut index.rows), filters, cleared);
        let names =
            index.blocks.iter().map(|block| &block.first).chain(index.segments.iter().map(|(name, ..)| name));
        let entries: usize = names.map(|name| size_of::<TableBlock>() + name.len() + 16).sum();
        let owners: usize = erased.iter().map(|owner| 32 + owner.len()).sum();
        Ok(Arc::new(Self {
            memory_bytes: index.filter.bytes() + file.memory_bytes() + entries + owners,
            tombstone_bytes: owners + rows.as_ref().map_or(0, |rows| rows.tombstone_bytes()),
            disk_bytes: index.blocks.iter().map(|block| u64::from(block.length)).sum(),
            meta: content.meta.clone(),
            is_merging: AtomicBool::new(false),
            is_in_doubt: content.is_in_doubt.clone(),
            file,
            after,
            position,
            notes_position,
            start,
            index,
            erased,
            rows,
        }))
    }

    /// About how many bytes the records take that `is_dead` names. Blocks.
    pub(super) fn estimate_dead(
        &self,
        sample: &mut BlockSample,
        is_dead: &mut dyn FnMut(TableRow<'_>) -> io::Result<bool>,
    ) -> io::Result<u64> {
        let (blocks, mut dead) = (&self.index.blocks, 0);
        for (number, weight) in sample.choose(&mut blocks.iter().map(|it| it.length)) {
            let (block, length) = (&blocks[number], blocks[number].length as usize);
            if length > SAMPLED_BYTES_MAX {
                let row =
                    TableRow { name: &block.first, effect: RecordEffect::Put, expiry: None, parts: &[] };
                dead += weight * u64::from(is_dead(row)?);
                continue;
            }
            let bytes = self.file.sample(block.position, length)?;
            let (mut rest, mut found) = (&bytes[..], 0);
            while !rest.is_empty() {
                let (before, row) = (rest.len(), TableRow::take(&mut rest)?);
                found += if is_dead(row)? { before - rest.len() } else { 0 };
            }
            dead += weight * found as u64 / length as u64;
        }
        Ok(dead)
    }

    /// Blocks.
    pub(crate) fn read_head(&self) -> io::Result<Bytes> {
        self.file.sample(self.position + JournalStart::BYTES, self.start.head_bytes as usize)
    }

    /// The last bytes of the journal. Blocks.
    pub(crate) fn read_notes(&self) -> io::Result<Bytes> {
        match self.file.length().saturating_sub(self.notes_position) {
            0 => Ok(Bytes::new()),
            length => self.file.sample(self.notes_position, length as usize),
        }
    }

    /// Reads the pinned records, except for [`TableFile::segments`]. Blocks.
    pub(super) fn read_pinned(
        &self,
        visit: &mut dyn FnMut(TableRow<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        for &(position, length) in &self.index.pinned {
            let mut rest = &self.file.sample(position, length)?[..];
            while !rest.is_empty() {
                visit(TableRow::take(&mut rest)?)?;
            }
        }
        Ok(())
    }

    /// The names and lengths of the full segments of feeds whose bytes are in this run.
    pub(super) fn segments(&self) -> impl Iterator<Item = (&str, usize)> {
        self.index.segments.iter().map(|(name, _, length)| (&**name, *length))
    }

    /// One of them, as a record whose only page is in this file.
    pub(super) fn segment(&self, name: &str) -> Option<EntityRecord> {
        let (segments, rank) = (&self.index.segments, (bucket_of(name), name));
        let at = segments.binary_search_by(|(it, ..)| (bucket_of(it), &**it).cmp(&rank)).ok()?;
        let mut record = EntityRecord::default();
        record.page_out(RecordPage::in_snapshot(self.file.clone(), segments[at].1, segments[at].2));
        Some(record)
    }

    pub(super) const fn counts(&self) -> &RecordCounts {
        &self.index.counts
    }

    pub(super) fn may_contain(&self, name: NameHash) -> bool {
        self.index.filter.may_contain(name.0)
    }

    /// Whether the tombstone of an owner hides this record in older runs.
    pub(super) fn erases(&self, name: &str) -> bool {
        !self.erased.is_empty()
            && has_erased_owner(name, &|owner| self.erased.binary_search_by(|it| (**it).cmp(owner)).is_ok())
    }

    /// Blocks.
    pub(super) fn find<'a>(
        &self,
        name: &str,
        read: FileRead,
        last: &'a mut LastBlock,
    ) -> io::Result<Option<TableRow<'a>>> {
        let Some(block) = self.blocks_up_to(bucket_of(name), name).checked_sub(1) else { return Ok(None) };
        let bytes = match last.take().filter(|(number, _)| *number == block) {
            Some((_, bytes)) => bytes,
            None => self.read(block..block + 1, read)?,
        };
        TableRow::find(&last.insert((block, bytes)).1, name)
    }

    /// The blocks of a bucket that can have names with this prefix, from the name `from` on.
    pub(super) fn blocks_of(&self, bucket: usize, prefix: &str, from: &str) -> Range<usize> {
        let (blocks, begun) = (&self.index.blocks, self.blocks_up_to(bucket, from));
        let is_in_bucket = |block: &TableBlock| usize::from(block.bucket) == bucket;
        let start = begun.checked_sub(1).filter(|last| is_in_bucket(&blocks[*last])).unwrap_or(begun);
        start..begun + blocks[begun..].partition_point(|it| is_in_bucket(it) && it.first.starts_with(prefix))
    }

    pub(super) fn first_name(&self, block: usize) -> &str {
        &self.index.blocks[block].first
    }

    /// Whether the block is so large that it has only one record.
    pub(super) fn is_one_record(&self, block: usize) -> bool {
        self.index.blocks[block].length as usize > BLOCK_BYTES
    }

    /// Takes the first few of these blocks, and gives their verified rows. Blocks.
    pub(super) fn read_next(&self, blocks: &mut Range<usize>, read: FileRead) -> io::Result<Option<Bytes>> {
        let all = &self.index.blocks[blocks.clone()];
        let Some(first) = all.first() else { return Ok(None) };
        let follows = |pair: &&[TableBlock]| {
            pair[0].end() == pair[1].position && pair[1].end() - first.position <= 2 * BLOCK_BYTES as u64
        };
        let start = blocks.start;
        blocks.start += 1 + all.windows(2).take_while(follows).count();
        self.read(start..blocks.start, read).map(Some)
    }

    /// How many blocks begin at or before this name.
    fn blocks_up_to(&self, bucket: usize, name: &str) -> usize {
        self.index.blocks.partition_point(|it| (usize::from(it.bucket), &*it.first) <= (bucket, name))
    }

    fn read(&self, adjacent: Range<usize>, read: FileRead) -> io::Result<Bytes> {
        let (first, last) = (&self.index.blocks[adjacent.start], &self.index.blocks[adjacent.end - 1]);
        read(&self.file, first.position, (last.end() - first.position) as usize)
    }
}

impl TableIndex {
    /// Takes the stored one. Without that, it reads the rows, the count and the records.
    fn open(
        content: &mut SnapshotContent,
        start: &JournalStart,
        rows_position: u64,
    ) -> io::Result<(Self, RowFilters)> {
        let has_filters = start.section == RowSection::Changes;
        if let Some(stored) = content.take_stored_index() {
            let decoded = if has_filters {
                decode(&stored, usize::MAX)
            } else {
                decode(&stored, usize::MAX).map(|index: Self| (index, RowFilters::default()))
            };
            return decoded.map_err(io::Error::other);
        }
        let head_bytes = rows_position - content.position();
        io::copy(&mut content.by_ref().take(head_bytes), &mut io::sink())?;
        let (rows, filters) = start.section.index(content)?;
        let built = (Self::build(content, start, rows)?, filters);
        content.store_index(if has_filters { encode_body(&built) } else { encode_body(&built.0) });
        Ok(built)
    }

    fn build(
        content: &mut SnapshotContent,
        start: &JournalStart,
        rows: Vec<RowBlockPlace>,
    ) -> io::Result<Self> {
        let (section, count) = (start.section, read_number(content)?);
        let is_small =
            section == RowSection::Changes && count <= DOUBLE_FILTER_NAMES_MAX / start.shards.max(1);
        let capacity = if is_small { 2 * count } else { count };
        let (filter, end) = (KeyFilter::with_capacity(capacity as usize), content.position());
        let (blocks, counts, pinned, segments) = Default::default();
        let mut index = Self { blocks, filter, counts, pinned, segments, end, rows };
        let (mut last, mut rows) = ((None, String::new()), 0);
        TableRow::read_each(content, count, &mut |row, length| {
            let (hash, position) = (NameHash::of(row.name), index.end);
            let bucket = hash.bucket() as u8;
            if (Some(bucket), row.name) <= (last.0, &last.1) {
                return Err(invalid("records that are not in order"));
            }
            if row.effect != RecordEffect::Put && section != RowSection::Changes {
                return Err(invalid("a change among whole records"));
            }
            last.0 = Some(bucket);
            row.name.clone_into(&mut last.1);
            index.end += length as u64;
            if is_pinned(row.name) {
                index.add_pinned(row, position, length);
                return Ok(());
            }
            index.filter.insert(hash.0);
            index.counts.add(row.name, row.expiry, 1);
            let has_room =
                |block: &TableBlock| block.length as usize + length <= BLOCK_BYTES && rows < BLOCK_ROWS;
            match index.blocks.last_mut() {
                Some(block) if (block.bucket, block.end()) == (bucket, position) && has_room(block) => {
                    (block.length, rows) = (block.length + length as u32, rows + 1);
                }
                Some(_) | None => {
                    index.blocks.push(TableBlock {
                        bucket,
                        first: row.name.into(),
                        position,
                        length: length as u32,
                    });
                    rows = 1;
                }
            }
            Ok(())
        })?;
        Ok(index)
    }

    fn add_pinned(&mut self, row: TableRow<'_>, position: u64, length: usize) {
        if is_full_segment(row.name, row.parts.len()) {
            return self.segments.push((row.name.into(), self.end - row.parts.len() as u64, row.parts.len()));
        }
        match self.pinned.last_mut() {
            Some((start, bytes)) if *start + *bytes as u64 == position && *bytes < BLOCK_BYTES => {
                *bytes += length
            }
            Some(_) | None => self.pinned.push((position, length)),
        }
    }
}

impl TableBlock {
    const fn end(&self) -> u64 {
        self.position + self.length as u64
    }
}
