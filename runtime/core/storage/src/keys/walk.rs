//! Reading the records of a segment one after another. Blocking.

use std::io;
use std::sync::Arc;

use crate::disk::DiskFile;
use crate::keys::record::{KeyRecord, RECORD_HEADER, RecordPlace, SegmentSeal};

/// Bytes read at a time, unless a record is longer.
pub(crate) const CHUNK: u64 = 256 << 10;

/// A place in a segment, and the bytes around it.
pub(crate) struct SegmentWalk {
    file: Arc<dyn DiskFile>,
    seal: SegmentSeal,
    segment: u32,
    /// Where the next record begins.
    offset: u64,
    /// Where the last one ends.
    end: u64,
    /// What was read, and from where on.
    buffer: Vec<u8>,
    read_from: u64,
}

impl SegmentWalk {
    pub(crate) fn new(
        file: &Arc<dyn DiskFile>,
        seal: SegmentSeal,
        segment: u32,
        (offset, end): (u64, u64),
    ) -> Self {
        let file = Arc::clone(file);
        Self { file, seal, segment, offset, end, buffer: Vec::new(), read_from: offset }
    }

    /// Where the next record begins, or where none does.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// The next record; none at the end, or where none verifies.
    pub(crate) fn next(&mut self) -> io::Result<Option<(KeyRecord<'_>, RecordPlace)>> {
        let Some(header) = self.bytes(RECORD_HEADER)? else { return Ok(None) };
        let Some(length) = KeyRecord::length(header.first_chunk().expect("as long as a header")) else {
            return Ok(None);
        };
        let Ok(offset) = u32::try_from(self.offset) else { return Ok(None) };
        let (seal, place) = (self.seal, RecordPlace { segment: self.segment, offset });
        if self.bytes(length)?.is_none_or(|bytes| KeyRecord::decode(bytes, seal, offset).is_none()) {
            return Ok(None);
        }
        let at = (self.offset - self.read_from) as usize;
        self.offset += length as u64;
        Ok(KeyRecord::decode(&self.buffer[at..at + length], seal, offset).map(|record| (record, place)))
    }

    /// So many bytes from the present place on; none if there are fewer.
    fn bytes(&mut self, length: usize) -> io::Result<Option<&[u8]>> {
        let left = self.end.saturating_sub(self.offset);
        if left < length as u64 {
            return Ok(None);
        }
        let at = (self.offset - self.read_from) as usize;
        if self.buffer.len() >= at + length {
            return Ok(Some(&self.buffer[at..at + length]));
        }
        self.buffer.resize(CHUNK.max(length as u64).min(left) as usize, 0);
        let read = self.file.read_at(self.offset, &mut self.buffer)?;
        self.buffer.truncate(read);
        self.read_from = self.offset;
        Ok(self.buffer.get(..length))
    }
}
