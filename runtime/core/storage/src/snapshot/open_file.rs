//! Verified reads at any position of a snapshot, and the check of the whole file. All but [`SnapshotFile::read_cached`] block.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_telemetry::Counter;

use crate::snapshot::cursor::{Cursor, PartRead};
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::format::SnapshotFrame;

/// Each checksum covers so many bytes. It divides the size of a chunk.
pub(super) const PAGE_BYTES: usize = 4 << 10;
/// Maximum length of a read that does not wait. Copying more would delay the other work of its thread.
const CACHED_BYTES_MAX: usize = 64 << 10;

/// An open snapshot. It stays readable after a newer one has replaced it.
pub struct SnapshotFile {
    start: Cursor,
    pub(super) pages: PageChecksums,
    /// Where the background check continues.
    check: Mutex<SnapshotCheck>,
    /// The first damage that was found.
    damage: OnceLock<String>,
    has_failed_read: AtomicBool,
    damaged: Counter,
}

/// The CRC-32C of each page of the application's bytes.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PageChecksums {
    length: u64,
    checksums: Vec<u32>,
}

/// The progress of one pass through a file. The default is its start.
#[derive(Default)]
pub struct SnapshotCheck(Option<Cursor>);

impl PageChecksums {
    pub(super) fn add_chunk(&mut self, chunk: &[u8]) {
        self.length += chunk.len() as u64;
        self.checksums.extend(chunk.chunks(PAGE_BYTES).map(crc32c::crc32c));
    }
}

impl SnapshotFile {
    pub(super) fn new(start: Cursor, mut pages: PageChecksums, damaged: Counter) -> Self {
        pages.checksums.shrink_to_fit();
        let (check, damage, has_failed_read) = Default::default();
        Self { start, pages, check, damage, has_failed_read, damaged }
    }

    /// The number of the application's bytes.
    pub const fn length(&self) -> u64 {
        self.pages.length
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.pages.checksums[..])
    }

    /// The application's bytes at a position.
    pub fn read(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.sample(position, length).inspect_err(|error| {
            self.has_failed_read.fetch_or(error.kind() == io::ErrorKind::InvalidData, Ordering::Relaxed);
        })
    }

    /// The same for bytes that the application can do without.
    pub fn sample(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let read: PartRead = |file, offset, part| file.read_at(offset, part).map(drop);
        self.read_verified(position, length, read).map_err(|error| {
            if error.kind() != io::ErrorKind::InvalidData {
                return error;
            }
            let reason = self.note_damage(&format!("{}: near byte {position}", self.start.path().display()));
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })
    }

    /// A few bytes that the system has in memory. After any error, only [`SnapshotFile::read`] tells whether the file is damaged.
    pub fn read_cached(&self, position: u64, length: usize) -> io::Result<Bytes> {
        if length > CACHED_BYTES_MAX {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.read_verified(position, length, |file, offset, part| {
            if file.read_cached(offset, part) { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
        })
    }

    /// Fails with `InvalidData` if a page is damaged.
    fn read_verified(&self, position: u64, length: usize, read: PartRead) -> io::Result<Bytes> {
        let end = position.saturating_add(length as u64);
        if end > self.length() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (first, skipped) = (position / PAGE_BYTES as u64, (position % PAGE_BYTES as u64) as usize);
        let start = position - skipped as u64;
        let mut bytes =
            vec![0; (end.next_multiple_of(PAGE_BYTES as u64).min(self.length()) - start) as usize];
        self.start.read_content(start, &mut bytes, read)?;
        let mut pages = bytes.chunks(PAGE_BYTES).zip(&self.pages.checksums[first as usize..]);
        if !pages.all(|(page, checksum)| crc32c::crc32c(page) == *checksum) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(Bytes::from(bytes).slice(skipped..skipped + length))
    }

    /// Verifies the next chunk, and the manifest after the last one. Gives `None` at the end.
    pub fn check(
        &self,
        SnapshotCheck(cursor): SnapshotCheck,
    ) -> Result<Option<SnapshotCheck>, SnapshotFault> {
        let step = || {
            let mut cursor = cursor.map_or_else(|| self.start.rewound(), Ok)?;
            cursor.drop_cached_ahead();
            while let (_, SnapshotFrame::Chunk(_)) = cursor.next()? {
                if cursor.content_position() < self.length() {
                    return Ok(Some(SnapshotCheck(Some(cursor))));
                }
            }
            Ok(None)
        };
        step().inspect_err(|fault: &SnapshotFault| {
            // This program has read the file's version before.
            if fault.is_damage() || matches!(fault, SnapshotFault::Version { .. }) {
                self.note_damage(&fault.to_string());
            }
        })
    }

    /// One step of a check that begins again at the end.
    pub fn check_next(&self) {
        let mut check = self.check.lock();
        *check = self.check(std::mem::take(&mut check)).ok().flatten().unwrap_or_default();
    }

    pub fn damage(&self) -> Option<&str> {
        self.damage.get().map(String::as_str)
    }

    /// Whether the damage is in bytes that the application has needed.
    pub fn has_failed_read(&self) -> bool {
        self.has_failed_read.load(Ordering::Relaxed)
    }

    /// From now on only a whole snapshot follows this file.
    pub fn note_damage(&self, place: &str) -> &str {
        self.damage.get_or_init(|| {
            tracing::error!(place, "a snapshot is damaged; `synod status` names its shard");
            self.damaged.inc();
            format!("its snapshot is damaged ({place})")
        })
    }
}
