//! The records in a snapshot's file. Memory has a filter, and the first name, position and checksum of each block.

use std::io;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::table::counts::RecordCounts;
use crate::services::entities::persistence::table::filter::NameFilter;
use crate::services::entities::persistence::table::format::{
    RecordExpiry, TableRow, bucket_of, invalid, is_pinned, read_number,
};
use crate::storage::{SnapshotContent, SnapshotFile};

/// Maximum size of a block with several records.
const BLOCK_BYTES: usize = 16 << 10;

/// It never changes. Pinned records are in no block.
pub(crate) struct TableFile {
    file: SnapshotFile,
    blocks: Vec<TableBlock>,
    filter: NameFilter,
    pub(super) counts: RecordCounts,
    pub(super) memory_bytes: usize,
    pub(super) disk_bytes: u64,
    /// The first damage that a read has found.
    damage: OnceLock<String>,
    /// How many blocks the background check has read.
    checked: AtomicUsize,
}

/// Adjacent records of one bucket.
struct TableBlock {
    bucket: usize,
    first: Box<str>,
    position: u64,
    length: u32,
    checksum: u32,
}

impl TableFile {
    /// Reads the count and the records, and gives the pinned ones to `pinned`. Blocks.
    pub(crate) fn index(
        content: &mut SnapshotContent,
        pinned: &mut dyn FnMut(TableRow<'_>) -> io::Result<()>,
    ) -> io::Result<Self> {
        let count = read_number(content)?;
        let (mut filter, mut counts) = (NameFilter::with_capacity(count as usize), RecordCounts::default());
        let (mut blocks, mut buffer, mut last) = (Vec::<TableBlock>::new(), Vec::new(), (0, String::new()));
        for number in 0..count {
            let position = content.position();
            let (row, bytes) = TableRow::read(content, &mut buffer)?;
            let bucket = bucket_of(row.name);
            if number > 0 && (bucket, row.name) <= (last.0, &last.1) {
                return Err(invalid("records that are not in order"));
            }
            last.0 = bucket;
            row.name.clone_into(&mut last.1);
            if is_pinned(row.name) {
                pinned(row)?;
                continue;
            }
            filter.insert(row.name);
            counts.add(row.name, row.expiry, 1);
            let fits = |block: &TableBlock| {
                (block.bucket, block.position + u64::from(block.length)) == (bucket, position)
                    && block.length as usize + bytes.len() <= BLOCK_BYTES
            };
            if !blocks.last().is_some_and(fits) {
                blocks.push(TableBlock { bucket, first: row.name.into(), position, length: 0, checksum: 0 });
            }
            let block = blocks.last_mut().expect("there is one");
            block.length += bytes.len() as u32;
            block.checksum = crc32c::crc32c_append(block.checksum, bytes);
        }
        blocks.shrink_to_fit();
        let names: usize = blocks.iter().map(|block| block.first.len() + 16).sum();
        let memory_bytes = filter.bytes() + size_of_val(&blocks[..]) + names;
        let disk_bytes = blocks.iter().map(|block| u64::from(block.length)).sum();
        let (file, (damage, checked)) = (content.file(), Default::default());
        Ok(Self { file, blocks, filter, counts, memory_bytes, disk_bytes, damage, checked })
    }

    pub(super) fn may_contain(&self, name: &str) -> bool {
        self.filter.may_contain(name)
    }

    /// Blocks.
    pub(super) fn find(&self, name: &str) -> io::Result<Option<(EntityRecord, RecordExpiry)>> {
        let Some(block) = self.blocks_of(bucket_of(name), name, name).next() else { return Ok(None) };
        let bytes = self.read(block)?;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let row = TableRow::take(&mut rest)?;
            if row.name == name {
                return Ok(Some((row.record()?, row.expiry)));
            }
        }
        Ok(None)
    }

    /// The blocks of a bucket that can have names with this prefix, from the name `from` on.
    pub(super) fn blocks_of(&self, bucket: usize, prefix: &str, from: &str) -> Range<usize> {
        let begun = self.blocks.partition_point(|it| (it.bucket, &*it.first) <= (bucket, from));
        let start = begun.checked_sub(1).filter(|last| self.blocks[*last].bucket == bucket).unwrap_or(begun);
        start
            ..begun
                + self.blocks[begun..]
                    .partition_point(|it| it.bucket == bucket && it.first.starts_with(prefix))
    }

    /// Verifies the next blocks, and gives the damage found so far. It begins again after the last one. Blocks.
    pub(crate) fn check(&self, bytes_max: usize) -> Option<&str> {
        let mut bytes = 0;
        for _ in 0..self.blocks.len() {
            let block = self.checked.fetch_add(1, Ordering::Relaxed) % self.blocks.len();
            bytes += self.blocks[block].length as usize;
            if self.read(block).is_err() || bytes >= bytes_max {
                break;
            }
        }
        self.damage()
    }

    pub(crate) fn damage(&self) -> Option<&str> {
        self.damage.get().map(String::as_str)
    }

    /// The verified rows of a block. Blocks.
    pub(super) fn read(&self, block: usize) -> io::Result<Vec<u8>> {
        let TableBlock { position, length, checksum, .. } = self.blocks[block];
        self.file.read(position, length as usize, checksum).inspect_err(|error| {
            if error.kind() == io::ErrorKind::InvalidData && self.damage.set(error.to_string()).is_ok() {
                tracing::error!(%error, "a shard cannot read its table; `synod status` names it");
                self.file.count_damage();
            }
        })
    }
}
