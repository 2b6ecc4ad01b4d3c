//! Writing a snapshot's file, blocking.

use std::io;

use synod_protocols::log::SnapshotMeta;
use synod_wire::address::MachineId;

use crate::disk::DiskFile;
use crate::snapshot::format::{CHUNK, Chain};

/// Cuts what is written into chunks. The caller syncs the finished file.
pub(crate) struct SnapshotWriter<'a> {
    file: &'a dyn DiskFile,
    offset: u64,
    chain: Chain,
    chunk: Vec<u8>,
    sync_step: u64,
    /// Set if a write or sync has failed, so that `finish` fails too. The application may ignore the error, as a dropped `BufWriter` does.
    failure: Option<io::ErrorKind>,
}

impl<'a> SnapshotWriter<'a> {
    /// Syncs the file after each `sync_step` bytes, because commits of the log can wait for one long sync.
    pub(super) fn begin(
        file: &'a dyn DiskFile,
        machine: MachineId,
        meta: &SnapshotMeta,
        sync_step: u64,
    ) -> io::Result<Self> {
        file.set_length(0)?;
        Ok(Self { sync_step, ..Self::begin_at(file, 0, machine, meta)? })
    }

    /// A snapshot that stands in a file behind something else.
    pub(crate) fn begin_at(
        file: &'a dyn DiskFile,
        offset: u64,
        machine: MachineId,
        meta: &SnapshotMeta,
    ) -> io::Result<Self> {
        let (prologue, chain) = Chain::begin(machine, meta.index.0);
        file.write_at(offset, &prologue)?;
        let offset = offset + prologue.len() as u64;
        Ok(Self { file, offset, chain, chunk: Vec::with_capacity(CHUNK), sync_step: u64::MAX, failure: None })
    }

    /// Writes what is left and the manifest; gives the length of the file.
    pub(crate) fn finish(mut self, meta: SnapshotMeta) -> io::Result<u64> {
        if let Some(kind) = self.failure {
            return Err(io::Error::new(kind, format!("an earlier part was not stored: {kind}")));
        }
        if !self.chunk.is_empty() {
            self.put_chunk()?;
        }
        let manifest = self.chain.manifest(meta);
        self.put(&manifest)?;
        Ok(self.offset)
    }

    fn put_chunk(&mut self) -> io::Result<()> {
        let frame = self.chain.chunk(&self.chunk);
        self.chunk.clear();
        let before = self.offset;
        self.put(&frame)?;
        if self.offset / self.sync_step > before / self.sync_step { self.file.sync() } else { Ok(()) }
    }

    fn put(&mut self, frame: &[u8]) -> io::Result<()> {
        self.file.write_at(self.offset, frame)?;
        self.offset += frame.len() as u64;
        Ok(())
    }
}

impl io::Write for SnapshotWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(CHUNK - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..length]);
        if self.chunk.len() == CHUNK {
            self.put_chunk().inspect_err(|error| self.failure = Some(error.kind()))?;
        }
        Ok(length)
    }

    /// Chunks are written when they are full; there is nothing to be hastened.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
