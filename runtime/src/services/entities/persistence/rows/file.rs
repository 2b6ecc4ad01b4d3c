//! The rows in a snapshot's file: blocks, and then an empty one. Memory has the range of keys and the position of each block.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::services::entities::persistence::block_sample::sample_blocks;
use crate::services::entities::persistence::framing::{invalid, read_part};
use crate::services::entities::persistence::rows::block::RowBlock;
use crate::services::entities::persistence::rows::keys::RowSpan;
use crate::storage::{SnapshotContent, SnapshotFile};

/// A larger block was never written by us.
const BLOCK_BYTES_MAX: u32 = 1 << 30;

/// Whether a snapshot has rows before its records. Its magic tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowSection {
    Absent,
    Present,
}

/// It never changes.
pub(crate) struct RowFile {
    file: Arc<SnapshotFile>,
    blocks: Box<[RowBlockPlace]>,
    pub(super) memory_bytes: usize,
    pub(super) disk_bytes: u64,
}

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
    pub(crate) fn index(self, content: &mut SnapshotContent) -> io::Result<Vec<RowBlockPlace>> {
        let mut places = Vec::<RowBlockPlace>::new();
        loop {
            let position = content.position() + 4;
            let Some(block) = self.next_block(content)? else { return Ok(places) };
            let (first, last) = (&block.rows[0].0, &block.rows[block.rows.len() - 1].0);
            if places.last().is_some_and(|before| before.end > *first) {
                return Err(invalid("rows that are not in order"));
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
    pub(super) fn next_block(self, reader: &mut dyn Read) -> io::Result<Option<RowBlock>> {
        if self == Self::Absent {
            return Ok(None);
        }
        let mut part = Vec::new();
        read_part(reader, BLOCK_BYTES_MAX, &mut part)?;
        (part.len() > 4).then(|| RowBlock::decode(&part[4..])).transpose()
    }
}

impl RowFile {
    /// `None` without blocks.
    pub(crate) fn new(file: Arc<SnapshotFile>, blocks: Vec<RowBlockPlace>) -> Option<Arc<Self>> {
        let memory_bytes = blocks.iter().map(|it| size_of_val(it) + it.start.len() + it.end.len() + 64).sum();
        let disk_bytes = blocks.iter().map(|it| u64::from(it.length)).sum();
        (!blocks.is_empty()).then(|| Arc::new(Self { file, blocks: blocks.into(), memory_bytes, disk_bytes }))
    }

    /// The numbers of the blocks that can have these keys.
    pub(super) fn blocks_in(&self, span: &RowSpan) -> Range<usize> {
        let first = self.blocks.partition_point(|block| block.end <= span.start);
        first..self.blocks.partition_point(|block| block.start < span.end)
    }

    /// Some blocks, each with the bytes that it stands for.
    pub(super) fn sample(&self) -> Vec<(usize, u64)> {
        sample_blocks(&mut self.blocks.iter().map(|it| it.length), self.disk_bytes)
    }

    pub(super) fn span_of(&self, block: usize) -> RowSpan {
        RowSpan { start: self.blocks[block].start.clone(), end: self.blocks[block].end.clone() }
    }

    /// Verifies the checksums. Blocks.
    pub(super) fn read(&self, block: usize) -> io::Result<RowBlock> {
        RowBlock::decode(&self.file.read(self.blocks[block].position, self.blocks[block].length as usize)?)
    }
}
