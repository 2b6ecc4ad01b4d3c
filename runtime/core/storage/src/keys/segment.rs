//! The names of the store's files, and what is known of an open segment.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::DiskFile;

/// The directory of the store.
pub(crate) fn directory() -> &'static Path {
    Path::new("keys")
}

/// Where a segment is.
pub(crate) fn segment_path(number: u32) -> PathBuf {
    directory().join(format!("{number:08x}.segment"))
}

/// Where a segment is until its header is durable.
pub(crate) fn draft_path(number: u32) -> PathBuf {
    directory().join(format!("{number:08x}.draft"))
}

/// Where the index file of a segment is.
pub(crate) fn catalog_path(number: u32) -> PathBuf {
    directory().join(format!("{number:08x}.index"))
}

/// Where an index file is until it is whole.
pub(crate) fn catalog_draft_path(number: u32) -> PathBuf {
    directory().join(format!("{number:08x}.index-draft"))
}

/// The number of the segment with this file name.
pub(crate) fn segment_number(name: &Path) -> Option<u32> {
    numbered(name, ".segment")
}

/// The number of the segment whose index file has this name.
pub(crate) fn catalog_number(name: &Path) -> Option<u32> {
    numbered(name, ".index")
}

fn numbered(name: &Path, ending: &str) -> Option<u32> {
    let stem = name.to_str()?.strip_suffix(ending)?;
    if stem.len() == 8 { u32::from_str_radix(stem, 16).ok() } else { None }
}

/// A segment's file, and what its space is used for.
#[derive(Clone)]
pub(crate) struct KeysSegment {
    pub(crate) file: Arc<dyn DiskFile>,
    /// Where its first record is.
    pub(crate) start: u32,
    /// Up to where records stand.
    pub(crate) length: u32,
    /// Bytes of records that are the newest of their keys.
    pub(crate) live: u64,
    /// Bytes of deletions. They are needed as long as an older segment may hold what they delete.
    pub(crate) tombstones: u64,
    /// Whether it has an index file.
    pub(crate) listed: bool,
}

impl KeysSegment {
    pub(crate) fn new(file: &Arc<dyn DiskFile>, start: u32) -> Self {
        Self { file: Arc::clone(file), start, length: start, live: 0, tombstones: 0, listed: false }
    }

    /// How much of it has to be appended again when it is cleaned, at most: a copy of a deletion is eight bytes longer.
    pub(crate) fn to_copy(&self, is_oldest: bool) -> u64 {
        if is_oldest { self.live } else { self.live + self.tombstones * 3 / 2 }
    }
}
