//! The rows in one run: blocks, and then an empty one. Memory has the range of keys and the position of each block.
//!
//! In a run of changes, an empty value removes its key, and other values follow a byte 1. Each block has a filter there.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_storage::{SnapshotContent, SnapshotFile};
use synod_wire::address::stable_hash;

use crate::persistence::filter::KeyFilter;
use crate::persistence::framing::{invalid, read_part};
use crate::persistence::rows::block::RowBlock;
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::rows::layer::RowLayer;

/// A larger block was never written by us.
const BLOCK_BYTES_MAX: u32 = 1 << 30;

/// Whether a snapshot has rows before its records. Its magic tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowSection {
    Absent,
    Present,
    /// The file has only the changes since older runs.
    Changes,
}

/// It never changes.
pub(crate) struct RowFile {
    file: Arc<SnapshotFile>,
    blocks: Box<[RowBlockPlace]>,
    /// Empty in the oldest run.
    filters: RowFilters,
    /// Tombstones of ranges, which hide the rows of older runs.
    pub(super) cleared: RowLayer,
    pub(super) memory_bytes: usize,
    pub(crate) disk_bytes: u64,
}

/// One for each block. They are a part of the stored index.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RowFilters(Vec<KeyFilter>);

/// A part of the snapshot's stored index.
#[derive(Serialize, Deserialize)]
pub(crate) struct RowBlockPlace {
    start: Bytes,
    end: Bytes,
    position: u64,
    length: u32,
}

impl RowSection {
    /// Reads all blocks, and gives their places. Blocks.
    pub(crate) fn index(self, content: &mut SnapshotContent) -> io::Result<(Vec<RowBlockPlace>, RowFilters)> {
        let (mut places, mut filters) = (Vec::<RowBlockPlace>::new(), RowFilters::default());
        loop {
            let position = content.position() + 4;
            let Some(block) = self.next_block(content)? else { return Ok((places, filters)) };
            let (first, last) = (&block.rows[0].0, &block.rows[block.rows.len() - 1].0);
            if places.last().is_some_and(|before| before.end > *first) {
                return Err(invalid("rows that are not in order"));
            }
            if self == Self::Changes {
                let mut filter = KeyFilter::with_capacity(block.rows.len());
                block.rows.iter().for_each(|(key, _)| filter.insert(stable_hash(key)));
                filters.0.push(filter);
            }
            let (start, end) = (Bytes::copy_from_slice(first), RowSpan::of_key(last).end);
            places.push(RowBlockPlace {
                start,
                end,
                position,
                length: (content.position() - position) as u32,
            });
        }
    }

    /// It has a row. `None` at the end of the section.
    pub(crate) fn next_block(self, reader: &mut dyn Read) -> io::Result<Option<RowBlock>> {
        if self == Self::Absent {
            return Ok(None);
        }
        let mut part = Vec::new();
        read_part(reader, BLOCK_BYTES_MAX, &mut part)?;
        (part.len() > 4).then(|| RowBlock::decode(&part[4..])).transpose()
    }
}

impl RowFile {
    /// `None` without blocks and tombstones.
    pub(crate) fn new(
        file: Arc<SnapshotFile>,
        blocks: Vec<RowBlockPlace>,
        filters: RowFilters,
        removed: Vec<RowSpan>,
    ) -> Option<Arc<Self>> {
        let mut cleared = RowLayer::default();
        removed.into_iter().for_each(|span| cleared.remove(span));
        let places: usize =
            blocks.iter().map(|it| size_of_val(it) + it.start.len() + it.end.len() + 64).sum();
        let memory_bytes =
            places + cleared.bytes() + filters.0.iter().map(|it| 32 + it.bytes()).sum::<usize>();
        let disk_bytes = blocks.iter().map(|it| u64::from(it.length)).sum();
        (memory_bytes > 0).then(|| {
            Arc::new(Self { file, blocks: blocks.into(), filters, cleared, memory_bytes, disk_bytes })
        })
    }

    pub(crate) const fn tombstone_bytes(&self) -> usize {
        self.cleared.bytes()
    }

    pub(super) fn may_contain(&self, block: usize, key: &[u8]) -> bool {
        self.filters.0.get(block).is_none_or(|filter| filter.may_contain(stable_hash(key)))
    }

    /// The value of one of its rows. `None` for a tombstone.
    pub(super) fn value_of(&self, stored: &Bytes) -> Option<Bytes> {
        if self.filters.0.is_empty() {
            Some(stored.clone())
        } else {
            (!stored.is_empty()).then(|| stored.slice(1..))
        }
    }

    /// The numbers of the blocks that can have these keys.
    pub(super) fn blocks_in(&self, span: &RowSpan) -> Range<usize> {
        let first = self.blocks.partition_point(|block| block.end <= span.start);
        first..self.blocks.partition_point(|block| block.start < span.end)
    }

    /// The same for one key.
    pub(super) fn block_of(&self, key: &Bytes) -> Option<usize> {
        let number = self.blocks.partition_point(|block| block.end <= *key);
        self.blocks.get(number).filter(|block| block.start <= *key).map(|_| number)
    }

    pub(super) fn block_lengths(&self) -> impl ExactSizeIterator<Item = u32> {
        self.blocks.iter().map(|it| it.length)
    }

    pub(super) fn span_of(&self, block: usize) -> RowSpan {
        RowSpan { start: self.blocks[block].start.clone(), end: self.blocks[block].end.clone() }
    }

    /// Verifies the checksums. Blocks.
    pub(super) fn read(&self, block: usize) -> io::Result<RowBlock> {
        RowBlock::decode(&self.file.read(self.blocks[block].position, self.blocks[block].length as usize)?)
    }

    /// Fails unless the system has the block in memory.
    pub(super) fn read_cached(&self, block: usize) -> io::Result<RowBlock> {
        let place = &self.blocks[block];
        RowBlock::decode(&self.file.read_cached(place.position, place.length as usize)?)
    }
}
