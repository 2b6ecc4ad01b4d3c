//! Reading a snapshot's file frame by frame, blocking.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::disk::{Disk, DiskFile};
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::format::{
    CHUNK, Chain, FRAME_HEADER, FormatFault, FrameHeader, Manifest, PROLOGUE, SnapshotFrame,
};

/// The kernel drops only whole groups of pages, which have up to 2 MiB. So a check drops more than its next chunk.
const DROPPED_AHEAD_BYTES: u64 = 4 << 20;

/// Fills a buffer from an offset of a file.
pub(super) type PartRead = fn(&dyn DiskFile, u64, &mut [u8]) -> io::Result<()>;

/// A place in a snapshot's file.
#[derive(Clone)]
pub(super) struct Cursor {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    offset: u64,
    chain: Chain,
}

impl Cursor {
    /// Opens a file and reads its prologue.
    pub(super) fn open(disk: &dyn Disk, path: &Path) -> Result<Self, SnapshotFault> {
        Self::at_start(disk.open(path, false).map_err(SnapshotFault::io("open", path))?.into(), path)
    }

    /// The same for a synced file whose bytes have to come from the device.
    pub(super) fn open_uncached(disk: &dyn Disk, path: &Path) -> Result<Self, SnapshotFault> {
        let file = disk.open(path, false).map_err(SnapshotFault::io("open", path))?;
        file.drop_cached(0, file.length().map_err(SnapshotFault::io("measure", path))?);
        Self::at_start(file.into(), path)
    }

    /// Lets the next frame come from the device.
    pub(super) fn drop_cached_ahead(&self) {
        self.file.drop_cached(self.offset, DROPPED_AHEAD_BYTES);
    }

    /// Reads the prologue again, from the device.
    pub(super) fn rewound(&self) -> Result<Self, SnapshotFault> {
        self.file.drop_cached(0, DROPPED_AHEAD_BYTES);
        Self::at_start(self.file.clone(), &self.path)
    }

    fn at_start(file: Arc<dyn DiskFile>, path: &Path) -> Result<Self, SnapshotFault> {
        let mut prologue = [0; PROLOGUE];
        file.read_at(0, &mut prologue).map_err(SnapshotFault::io("read", path))?;
        let chain = Chain::read(&prologue).map_err(SnapshotFault::format(path))?;
        Ok(Self { file, path: path.to_owned(), offset: PROLOGUE as u64, chain })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The same for a file that is about to be renamed.
    pub(super) fn named(self, path: PathBuf) -> Self {
        Self { path, ..self }
    }

    /// How many of the application's bytes it has passed.
    pub(super) fn content_position(&self) -> u64 {
        self.chain.bytes()
    }

    /// Reads the application's bytes at a position, unverified. All chunks before the last one have to be full.
    pub(super) fn read_content(&self, position: u64, bytes: &mut [u8], read: PartRead) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            let at = position + done as u64;
            let offset = PROLOGUE as u64 + (at / CHUNK as u64 + 1) * FRAME_HEADER as u64 + at;
            let end = bytes.len().min(done + CHUNK - (at % CHUNK as u64) as usize);
            read(&*self.file, offset, &mut bytes[done..end])?;
            done = end;
        }
        Ok(())
    }

    /// Verifies all further frames.
    pub(super) fn verify(mut self) -> Result<(), SnapshotFault> {
        while let (_, SnapshotFrame::Chunk(_)) = self.next()? {}
        Ok(())
    }

    /// The prologue's bytes.
    pub(super) fn prologue(&self) -> Result<Bytes, SnapshotFault> {
        self.read(0, PROLOGUE, FormatFault::Prologue)
    }

    /// What the snapshot says of itself; the chunks are not read.
    pub(super) fn manifest(&self) -> Result<Manifest, SnapshotFault> {
        let (mut chain, mut offset) = (self.chain.clone(), self.offset);
        loop {
            let header = self.header(&chain, offset)?;
            let next = offset + (FRAME_HEADER + header.length) as u64;
            if chain.skip(header) {
                offset = next;
                continue;
            }
            let bytes = self.read(offset + FRAME_HEADER as u64, header.length, FormatFault::Manifest)?;
            let length = self.length()?;
            return match chain.frame(header, bytes).map_err(SnapshotFault::format(&self.path))? {
                SnapshotFrame::Manifest(manifest) if length == next => Ok(manifest),
                SnapshotFrame::Manifest(_) | SnapshotFrame::Chunk(_) => {
                    Err(SnapshotFault::format(&self.path)(FormatFault::Manifest))
                }
            };
        }
    }

    /// How many bytes the file has.
    pub(super) fn length(&self) -> Result<u64, SnapshotFault> {
        self.file.length().map_err(SnapshotFault::io("measure", &self.path))
    }

    /// Goes on at an offset at which a frame begins.
    pub(super) fn skip_to(&mut self, offset: u64) -> Result<(), SnapshotFault> {
        while self.offset < offset {
            let header = self.header(&self.chain, self.offset)?;
            if !self.chain.skip(header) {
                return Err(SnapshotFault::Different);
            }
            self.offset += (FRAME_HEADER + header.length) as u64;
        }
        if self.offset == offset { Ok(()) } else { Err(SnapshotFault::Different) }
    }

    /// The next frame, verified, and its bytes in the file.
    pub(super) fn next(&mut self) -> Result<(Bytes, SnapshotFrame), SnapshotFault> {
        let header = self.header(&self.chain, self.offset)?;
        let length = FRAME_HEADER + header.length;
        let raw = self.read(self.offset, length, FormatFault::Manifest)?;
        let frame = self.chain.frame(header, raw.slice(FRAME_HEADER..));
        self.offset += length as u64;
        Ok((raw, frame.map_err(SnapshotFault::format(&self.path))?))
    }

    /// What runs along up to the end of the last chunk that verifies, and where that is. The manifest is none.
    pub(super) fn last_chunk(mut self) -> (Chain, u64) {
        loop {
            let before = (self.chain.clone(), self.offset);
            match self.next() {
                Ok((_, SnapshotFrame::Chunk(_))) => {}
                Ok((_, SnapshotFrame::Manifest(_))) | Err(_) => return before,
            }
        }
    }

    fn header(&self, chain: &Chain, offset: u64) -> Result<FrameHeader, SnapshotFault> {
        let bytes = self.read(offset, FRAME_HEADER, FormatFault::Manifest)?;
        let header = bytes[..].try_into().expect("as many bytes as were asked for");
        chain.frame_header(header).map_err(SnapshotFault::format(&self.path))
    }

    /// Exactly so many bytes; `short` says what is damaged when the file ends before.
    fn read(&self, offset: u64, length: usize, short: FormatFault) -> Result<Bytes, SnapshotFault> {
        let mut bytes = vec![0; length];
        let read = self.file.read_at(offset, &mut bytes).map_err(SnapshotFault::io("read", &self.path))?;
        if read < length { Err(SnapshotFault::format(&self.path)(short)) } else { Ok(bytes.into()) }
    }
}
