//! The application's bytes in a snapshot's file, without holding them in memory: in order and verified, or at any position. Blocking.

use std::io::{self, BufRead, Read};
use std::sync::Arc;

use bytes::{Buf, Bytes};

use crate::storage::disk::DiskFile;
use crate::storage::snapshot::cursor::Cursor;
use crate::storage::snapshot::fault::SnapshotFault;
use crate::storage::snapshot::format::{CHUNK, FRAME_HEADER, PROLOGUE, SnapshotFrame};
use crate::telemetry::Counter;

/// Reads a new snapshot before it replaces the old one. Its result runs once the new one is in place and durable.
pub(crate) type ReadBack = Box<dyn FnOnce(&mut SnapshotContent) -> io::Result<Box<dyn FnOnce()>> + Send>;

/// Reads a snapshot from its start, one verified chunk at a time.
pub(crate) struct SnapshotContent {
    cursor: Cursor,
    chunk: Bytes,
    /// The position behind `chunk`.
    end: u64,
    /// Set at the manifest, or at a fault of the file.
    outcome: Option<Result<(), SnapshotFault>>,
    damaged: Counter,
}

/// An open snapshot. It stays readable after a newer one has replaced it.
pub(crate) struct SnapshotFile {
    file: Arc<dyn DiskFile>,
    damaged: Counter,
}

impl SnapshotContent {
    pub(super) const fn new(cursor: Cursor, damaged: Counter) -> Self {
        Self { cursor, chunk: Bytes::new(), end: 0, outcome: None, damaged }
    }

    /// How many bytes were read.
    pub(crate) const fn position(&self) -> u64 {
        self.end - self.chunk.len() as u64
    }

    pub(crate) fn file(&self) -> SnapshotFile {
        SnapshotFile { file: self.cursor.file(), damaged: self.damaged.clone() }
    }

    /// Verifies the rest, and gives the file's first fault.
    pub(super) fn finish(mut self) -> Result<(), SnapshotFault> {
        loop {
            match self.outcome {
                Some(outcome) => return outcome,
                None => self.advance(),
            }
        }
    }

    fn advance(&mut self) {
        match self.cursor.next() {
            // `SnapshotFile` computes offsets from the size of a full chunk.
            Ok((_, SnapshotFrame::Chunk(_))) if !self.end.is_multiple_of(CHUNK as u64) => {
                self.outcome = Some(Err(SnapshotFault::Different));
            }
            Ok((_, SnapshotFrame::Chunk(chunk))) => {
                (self.end, self.chunk) = (self.end + chunk.len() as u64, chunk)
            }
            Ok((_, SnapshotFrame::Manifest(_))) => self.outcome = Some(Ok(())),
            Err(fault) => self.outcome = Some(Err(fault)),
        }
    }
}

impl BufRead for SnapshotContent {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.chunk.is_empty() && self.outcome.is_none() {
            self.advance();
        }
        match &self.outcome {
            Some(Err(fault)) => Err(io::Error::other(fault.clone())),
            Some(Ok(())) | None => Ok(&self.chunk),
        }
    }

    fn consume(&mut self, bytes: usize) {
        self.chunk.advance(bytes);
    }
}

impl Read for SnapshotContent {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

impl SnapshotFile {
    /// The bytes at a [position](SnapshotContent::position), which have to have this CRC-32C.
    pub(crate) fn read(&self, position: u64, length: usize, checksum: u32) -> io::Result<Vec<u8>> {
        let (mut bytes, mut done) = (vec![0; length], 0);
        while done < length {
            let at = position + done as u64;
            let offset = PROLOGUE as u64 + (at / CHUNK as u64 + 1) * FRAME_HEADER as u64 + at;
            let end = length.min(done + CHUNK - (at % CHUNK as u64) as usize);
            self.file.read_at(offset, &mut bytes[done..end])?;
            done = end;
        }
        if crc32c::crc32c(&bytes) != checksum {
            let reason = format!("its snapshot is damaged near byte {position}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        Ok(bytes)
    }

    /// Counts the file among the damaged ones.
    pub(crate) fn count_damage(&self) {
        self.damaged.inc();
    }
}
