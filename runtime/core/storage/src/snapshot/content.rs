//! The application's bytes in a snapshot's file, without holding them in memory, in order and verified. Blocking.

use std::io::{self, BufRead, Read};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::{Buf, Bytes};
use synod_protocols::log::SnapshotMeta;
use synod_telemetry::Counter;

use crate::snapshot::cursor::Cursor;
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::format::{CHUNK, Manifest, SnapshotFrame};
use crate::snapshot::job_throttle::JobThrottle;
use crate::snapshot::names::RunName;
use crate::snapshot::open_file::{PAGE_BYTES, PageChecksums, SnapshotFile};
use crate::snapshot::run_stream::RunSource;

/// Reads a new snapshot before it replaces the old one. Its result runs once the new one is in place and durable.
pub type ReadBack = Box<dyn FnOnce(&mut SnapshotContent) -> io::Result<OnPlaced> + Send>;
pub(crate) type OnPlaced = Box<dyn FnOnce() + Send>;

/// Reads a snapshot from its start, one verified chunk at a time. With a stored index, it reads only the pages that are asked for.
pub struct SnapshotContent {
    pub meta: SnapshotMeta,
    /// When a machine is opened, the runs before this newest one. The first is a whole snapshot.
    pub older: Vec<Self>,
    /// An application that writes runs sets it, so that they can be sent.
    pub source: Option<RunSource>,
    /// While it is set, the machine's next snapshot has to be whole.
    pub is_in_doubt: Arc<AtomicBool>,
    pub(super) name: RunName,
    pub(super) throttle: JobThrottle,
    cursor: Cursor,
    chunk: Bytes,
    /// The position behind `chunk`.
    end: u64,
    /// Set at the manifest, or at a fault of the file.
    outcome: Option<Result<(), SnapshotFault>>,
    damaged: Counter,
    /// Those of the chunks so far, until `file` has them.
    pages: PageChecksums,
    file: Option<Arc<SnapshotFile>>,
    manifest: Option<Manifest>,
    /// The application's index, as it was stored or is to be stored.
    index: Option<Bytes>,
}

/// The content of an index file, for a snapshot that was just verified.
pub(super) type NewIndex = (Manifest, Arc<SnapshotFile>, Bytes);

impl SnapshotContent {
    pub(super) fn new(
        (name, meta): (RunName, SnapshotMeta),
        cursor: Cursor,
        stored: Option<(PageChecksums, Bytes)>,
        damaged: Counter,
    ) -> Self {
        let (pages, index) = stored.unzip();
        let file = pages.map(|pages| Arc::new(SnapshotFile::new(cursor.clone(), pages, damaged.clone())));
        let (chunk, end, outcome, pages, manifest) = Default::default();
        let (older, source, is_in_doubt, throttle) = Default::default();
        Self {
            meta,
            older,
            source,
            is_in_doubt,
            name,
            throttle,
            cursor,
            chunk,
            end,
            outcome,
            damaged,
            pages,
            file,
            manifest,
            index,
        }
    }

    /// How many bytes were read.
    pub const fn position(&self) -> u64 {
        self.end - self.chunk.len() as u64
    }

    /// The bytes that [`SnapshotContent::store_index`] was given for this snapshot.
    pub const fn take_stored_index(&mut self) -> Option<Bytes> {
        self.index.take()
    }

    /// From now on a start does not verify the machine's snapshot. The application has to check its file, and to repair damage.
    pub fn store_index(&mut self, index: Bytes) {
        self.index = Some(index);
    }

    /// Ends reading in order.
    pub fn file(&mut self) -> Arc<SnapshotFile> {
        while self.file.is_none() && self.outcome.is_none() {
            self.advance();
        }
        let open = || {
            SnapshotFile::new(self.cursor.clone(), std::mem::take(&mut self.pages), self.damaged.clone())
                .into()
        };
        self.file.get_or_insert_with(open).clone()
    }

    /// Verifies the rest unless the index was stored, and gives the file's first fault.
    pub(super) fn finish(mut self) -> Result<Option<NewIndex>, SnapshotFault> {
        let file = self.file();
        self.outcome.transpose()?;
        if file.damage().is_some() {
            return Err(SnapshotFault::io("read", self.cursor.path())(io::ErrorKind::InvalidData.into()));
        }
        Ok(self.manifest.zip(self.index).map(|(manifest, index)| (manifest, file, index)))
    }

    fn advance(&mut self) {
        self.throttle.pause();
        if let Some(file) = &self.file {
            return match file.read(self.end, (file.length() - self.end).min(PAGE_BYTES as u64) as usize) {
                Ok(page) if page.is_empty() => self.outcome = Some(Ok(())),
                Ok(page) => (self.end, self.chunk) = (self.end + page.len() as u64, page),
                Err(error) => self.outcome = Some(Err(SnapshotFault::io("read", self.cursor.path())(error))),
            };
        }
        match self.cursor.next() {
            // `SnapshotFile` computes offsets from the size of a full chunk.
            Ok((_, SnapshotFrame::Chunk(_))) if !self.end.is_multiple_of(CHUNK as u64) => {
                self.outcome = Some(Err(SnapshotFault::Different));
            }
            Ok((_, SnapshotFrame::Chunk(chunk))) => {
                self.pages.add_chunk(&chunk);
                (self.end, self.chunk) = (self.end + chunk.len() as u64, chunk)
            }
            Ok((_, SnapshotFrame::Manifest(manifest))) => {
                (self.outcome, self.manifest) = (Some(Ok(())), Some(manifest))
            }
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
