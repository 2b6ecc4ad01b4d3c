//! The watermark: a small file with a position up to which the segments were durable.
//!
//! A newest segment that loses its end later on looks like one that a crash has torn, because its marks are lost with it. The watermark tells them
//! apart. It is written only after the sync that it reports, so every version of it is true, and a missing or damaged one is ignored.
//!
//! Store `u64`, offset `u32`, segment `u32`, and their checksum (CRC-32C). Versions that do not know the file delete it when they open the store.

use std::io;
use std::path::PathBuf;

use synod_protocols::StoreId;

use crate::disk::Disk;
use crate::keys::record::RecordPlace;
use crate::keys::segment::directory;
use crate::page::read_page;

/// The name of the file in the store's directory.
pub(crate) const WATERMARK: &str = "watermark";

const BYTES: usize = 16;

/// A position up to which a store was durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Watermark {
    pub(crate) store: StoreId,
    pub(crate) end: RecordPlace,
}

/// Whether a new watermark has to survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flush {
    Now,
    Eventually,
}

impl Watermark {
    pub(crate) fn read(disk: &dyn Disk) -> Option<Self> {
        let page = read_page(disk, &path(), BYTES).ok()??;
        let (store, end) = page.split_first_chunk()?;
        Some(Self {
            store: StoreId(u64::from_le_bytes(*store)),
            end: RecordPlace::of_bytes(end.try_into().ok()?),
        })
    }

    /// Overwrites the file in place.
    pub(crate) fn write(self, disk: &dyn Disk, flush: Flush) -> io::Result<()> {
        let mut page = [&self.store.0.to_le_bytes()[..], &self.end.to_bytes()].concat();
        page.extend_from_slice(&crc32c::crc32c(&page).to_le_bytes());
        let file = disk.open_at_once(&path())?;
        file.write_at(0, &page)?;
        if flush == Flush::Now {
            file.sync()?;
            disk.sync_directory(directory())?;
        }
        Ok(())
    }
}

fn path() -> PathBuf {
    directory().join(WATERMARK)
}
