//! The file beside a snapshot that lets its application start without reading all of it. Blocking.
//!
//! It has a magic, the CRC-32C of the rest, and in MessagePack: the snapshot's manifest, the checksums of its pages, and the application's index.
//! It is written only after the snapshot was verified. One that is missing, damaged or of another snapshot is made anew.

use std::io;
use std::path::Path;

use bytes::Bytes;
use synod_wire::{decode, encode_body};

use crate::disk::Disk;
use crate::snapshot::format::Manifest;
use crate::snapshot::open_file::PageChecksums;

const MAGIC: &[u8; 8] = b"synodix2";
/// A file that exceeds its snapshot by more is not read.
const EXCESS_BYTES_MAX: u64 = 1 << 30;

/// `None` unless the file is whole, and belongs to the snapshot with this manifest.
pub(super) fn read_index(
    disk: &dyn Disk,
    path: &Path,
    manifest: &Manifest,
) -> Option<(PageChecksums, Bytes)> {
    let file = disk.open(path, false).ok()?;
    let bytes_max = manifest.bytes.saturating_add(EXCESS_BYTES_MAX);
    let mut bytes = vec![0; file.length().ok().filter(|length| *length <= bytes_max)? as usize];
    file.read_at(0, &mut bytes).ok()?;
    let (checksum, body) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
    if crc32c::crc32c(body) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let (indexed, pages, index): (Manifest, _, _) = decode(body, usize::MAX).ok()?;
    (indexed == *manifest).then_some((pages, index))
}

pub(super) fn write_index(
    disk: &dyn Disk,
    path: &Path,
    body: (&Manifest, &PageChecksums, &Bytes),
) -> io::Result<()> {
    let (file, body) = (disk.open(path, true)?, encode_body(&body));
    file.set_length(0)?;
    file.write_at(0, &[&MAGIC[..], &crc32c::crc32c(&body).to_le_bytes(), &body].concat())?;
    file.sync()
}
