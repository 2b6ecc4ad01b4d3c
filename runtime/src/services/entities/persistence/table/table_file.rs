//! The records in a snapshot's file. Memory has a filter, and the first name and the position of each block.
//!
//! That index is also stored beside the snapshot. If you change it, change the magic in `storage::snapshot::index_file`.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::services::entities::persistence::block_sample::sample_blocks;
use crate::services::entities::persistence::framing::{invalid, read_number};
use crate::services::entities::persistence::pages::RecordPage;
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::rows::file::{RowBlockPlace, RowFile, RowSection};
use crate::services::entities::persistence::table::counts::RecordCounts;
use crate::services::entities::persistence::table::filter::NameFilter;
use crate::services::entities::persistence::table::format::{
    NameHash, RecordExpiry, TableRow, bucket_of, is_pinned,
};
use crate::storage::{SnapshotContent, SnapshotFile};
use crate::wire::{decode, encode_body};

/// Maximum size of a block with several records, and their number.
const BLOCK_BYTES: usize = 16 << 10;
const BLOCK_ROWS: usize = 96;
/// A larger block has one record, which an estimate judges by its name alone.
const SAMPLED_BYTES_MAX: usize = 128 << 10;

/// Its records never change.
pub(crate) struct TableFile {
    pub(super) file: Arc<SnapshotFile>,
    index: TableIndex,
    pub(crate) rows: Option<Arc<RowFile>>,
    pub(super) memory_bytes: usize,
    pub(super) disk_bytes: u64,
    /// The last estimate for its records and rows, and the log index at that time.
    pub(crate) dead_bytes: AtomicU64,
    pub(crate) estimated_at: AtomicU64,
}

#[derive(Serialize, Deserialize)]
struct TableIndex {
    /// Pinned records are in none of them.
    blocks: Vec<TableBlock>,
    filter: NameFilter,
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
    /// Takes the stored index. Without one, it reads the rows, the count and the records. Blocks.
    pub(crate) fn open(content: &mut SnapshotContent, section: RowSection) -> io::Result<Self> {
        let mut index = match content.take_stored_index() {
            Some(stored) => decode(&stored, usize::MAX).map_err(io::Error::other)?,
            None => TableIndex::build(content, section)
                .inspect(|index| content.store_index(encode_body(index)))?,
        };
        index.blocks.shrink_to_fit();
        let rows = RowFile::new(content.file(), std::mem::take(&mut index.rows));
        let (file, TableIndex { blocks, filter, segments, .. }) = (content.file(), &index);
        let names = blocks.iter().map(|block| &block.first).chain(segments.iter().map(|(name, ..)| name));
        let entries: usize = names.map(|name| size_of::<TableBlock>() + name.len() + 16).sum();
        let memory_bytes = filter.bytes() + file.memory_bytes() + entries;
        let disk_bytes = blocks.iter().map(|block| u64::from(block.length)).sum();
        let (dead_bytes, estimated_at) = Default::default();
        Ok(Self { file, index, rows, memory_bytes, disk_bytes, dead_bytes, estimated_at })
    }

    /// About how many bytes the records take that `is_dead` names. Blocks.
    pub(crate) fn estimate_dead(&self, is_dead: &dyn Fn(&str, RecordExpiry) -> bool) -> io::Result<u64> {
        let (blocks, mut dead) = (&self.index.blocks, 0);
        for (number, weight) in sample_blocks(&mut blocks.iter().map(|it| it.length), self.disk_bytes) {
            let (block, length) = (&blocks[number], blocks[number].length as usize);
            if length > SAMPLED_BYTES_MAX {
                dead += weight * u64::from(is_dead(&block.first, None));
                continue;
            }
            let bytes = self.file.sample(block.position, length)?;
            let (mut rest, mut found) = (&bytes[..], 0);
            while !rest.is_empty() {
                let (before, row) = (rest.len(), TableRow::take(&mut rest)?);
                found += if is_dead(row.name, row.expiry) { before - rest.len() } else { 0 };
            }
            dead += weight * found as u64 / length as u64;
        }
        Ok(dead)
    }

    /// The bytes that follow the records. Blocks.
    pub(crate) fn read_rest(&self) -> io::Result<Bytes> {
        match self.file.length().saturating_sub(self.index.end) {
            0 => Ok(Bytes::new()),
            length => self.file.read(self.index.end, length as usize),
        }
    }

    /// Reads the pinned records, except for [`TableFile::segments`]. Blocks.
    pub(super) fn read_pinned(
        &self,
        visit: &mut dyn FnMut(TableRow<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        for &(position, length) in &self.index.pinned {
            let mut rest = &self.file.read(position, length)?[..];
            while !rest.is_empty() {
                visit(TableRow::take(&mut rest)?)?;
            }
        }
        Ok(())
    }

    /// The full segments of feeds, as records whose only page is in this file.
    pub(super) fn segments(&self) -> impl Iterator<Item = (&str, EntityRecord)> {
        self.index.segments.iter().map(|(name, position, length)| {
            let mut record = EntityRecord::default();
            record.page_out(RecordPage::in_snapshot(self.file.clone(), *position, *length));
            (&**name, record)
        })
    }

    pub(super) const fn counts(&self) -> &RecordCounts {
        &self.index.counts
    }

    pub(super) fn may_contain(&self, name: &str) -> bool {
        self.index.filter.may_contain(NameHash::of(name))
    }

    /// Blocks.
    pub(super) fn find(&self, name: &str) -> io::Result<Option<(EntityRecord, RecordExpiry)>> {
        let Some(block) = self.blocks_up_to(bucket_of(name), name).checked_sub(1) else { return Ok(None) };
        let bytes = self.read(block..block + 1)?;
        TableRow::find(&bytes, name)?.map(|row| Ok((row.record()?, row.expiry))).transpose()
    }

    /// The blocks of a bucket that can have names with this prefix, from the name `from` on.
    pub(super) fn blocks_of(&self, bucket: usize, prefix: &str, from: &str) -> Range<usize> {
        let (blocks, begun) = (&self.index.blocks, self.blocks_up_to(bucket, from));
        let is_in_bucket = |block: &TableBlock| usize::from(block.bucket) == bucket;
        let start = begun.checked_sub(1).filter(|last| is_in_bucket(&blocks[*last])).unwrap_or(begun);
        start..begun + blocks[begun..].partition_point(|it| is_in_bucket(it) && it.first.starts_with(prefix))
    }

    /// Takes the first few of these blocks, and gives their verified rows. Blocks.
    pub(super) fn read_next(&self, blocks: &mut Range<usize>) -> io::Result<Option<Bytes>> {
        let all = &self.index.blocks[blocks.clone()];
        let Some(first) = all.first() else { return Ok(None) };
        let follows = |pair: &&[TableBlock]| {
            pair[0].end() == pair[1].position && pair[1].end() - first.position <= 2 * BLOCK_BYTES as u64
        };
        let start = blocks.start;
        blocks.start += 1 + all.windows(2).take_while(follows).count();
        self.read(start..blocks.start).map(Some)
    }

    /// How many blocks begin at or before this name.
    fn blocks_up_to(&self, bucket: usize, name: &str) -> usize {
        self.index.blocks.partition_point(|it| (usize::from(it.bucket), &*it.first) <= (bucket, name))
    }

    fn read(&self, adjacent: Range<usize>) -> io::Result<Bytes> {
        let (first, last) = (&self.index.blocks[adjacent.start], &self.index.blocks[adjacent.end - 1]);
        self.file.read(first.position, (last.end() - first.position) as usize)
    }
}

impl TableIndex {
    fn build(content: &mut SnapshotContent, section: RowSection) -> io::Result<Self> {
        let (rows, count) = (section.index(content)?, read_number(content)?);
        let (filter, end) = (NameFilter::with_capacity(count as usize), content.position());
        let (blocks, counts, pinned, segments) = Default::default();
        let mut index = Self { blocks, filter, counts, pinned, segments, end, rows };
        let (mut last, mut rows) = ((None, String::new()), 0);
        TableRow::read_each(content, count, &mut |row, length| {
            let (hash, position) = (NameHash::of(row.name), index.end);
            let bucket = hash.bucket() as u8;
            if (Some(bucket), row.name) <= (last.0, &last.1) {
                return Err(invalid("records that are not in order"));
            }
            last.0 = Some(bucket);
            row.name.clone_into(&mut last.1);
            index.end += length as u64;
            if is_pinned(row.name) {
                index.add_pinned(row, position, length);
                return Ok(());
            }
            index.filter.insert(hash);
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
        if row.is_full_segment() {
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
