//! Finding again, behind a damage, the cells of a machine whose cells only ever add.
//!
//! Not for any other machine: what its records behind the damage mean depends on those that are lost.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use synod_protocols::StoreId;
use synod_wire::address::MachineId;

use super::scan::{Scan, io_error};
use crate::disk::{Disk, DiskFile};
use crate::log::fault::OpenError;
use crate::log::record::{LogFileHeader, LogRecordKind, Seal, whole_records};
use crate::log::segment::segment_path;

/// Of how many pieces what the device does not give back at once is read.
const PIECES: usize = 64;
/// The smallest piece, in bytes: no more than this is lost with a sector.
const PIECE_MIN: usize = 4096;
/// How many reads of a segment may fail before nothing more is asked for of what the device did not give back of it: each may take it many
/// seconds, and the node does not start meanwhile.
const FAILURES_MAX: u64 = 256;
/// Of how many of them at a time the log says that they go on.
const TOLD: u64 = 8;

/// What the device did not give back.
#[derive(Default)]
struct Lost {
    /// Reads that failed.
    failures: u64,
    bytes: usize,
}

impl Lost {
    /// One more read has failed, and so many bytes are still to be read.
    fn fail(&mut self, path: &Path, unread: usize) {
        self.failures += 1;
        if self.failures.is_multiple_of(TOLD) {
            let (path, failures) = (path.display(), self.failures);
            tracing::warn!(%path, failures, unread, "a damaged segment is still being read");
        }
    }
}

/// The cells of `machine` in those of the segments `numbers` that were not read to their end.
pub(crate) fn salvage(
    disk: &dyn Disk,
    scan: &Scan,
    numbers: &[u64],
    machine: MachineId,
) -> Result<BTreeMap<u64, Bytes>, OpenError> {
    let (mut cells, mut lost, mut size) = (BTreeMap::new(), Lost::default(), 0);
    for &number in numbers.iter().filter(|&&number| number >= scan.head.segment) {
        let bytes = read(disk, number, &mut lost)?;
        size += bytes.len();
        // The first segment names the log, unless it is the damaged one.
        let store = match (scan.store, LogFileHeader::decode(&bytes)) {
            (StoreId(0), Ok(header)) => header.store,
            (store, _) => store,
        };
        for found in whole_records(&bytes, Seal::new(store, number)) {
            if found.record.kind == LogRecordKind::Cell && found.record.machine == machine {
                cells.insert(found.record.place, Bytes::copy_from_slice(found.body));
            }
        }
    }
    if lost.failures > 0 {
        let Lost { failures, bytes } = lost;
        tracing::warn!(
            failures,
            lost = bytes,
            of = size,
            "the damaged log was read as far as the disk gives it back"
        );
    }
    Ok(cells)
}

/// What a segment holds, with zeros where the disk does not give it back.
fn read(disk: &dyn Disk, number: u64, lost: &mut Lost) -> Result<Vec<u8>, OpenError> {
    let path = segment_path(number);
    let mut read = || -> io::Result<Vec<u8>> {
        let file = disk.open(&path, false)?;
        let mut bytes = vec![0; file.length()? as usize];
        match file.read_at(0, &mut bytes) {
            Ok(length) => bytes.truncate(length),
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                read_pieces(&*file, &path, &mut bytes, lost)?;
            }
            Err(error) => return Err(error),
        }
        Ok(bytes)
    };
    read().map_err(|source| io_error("read", path, source))
}

/// Reads what is not given back at once, and leaves zeros where nothing is. Large pieces come first, so that most has been read before many
/// reads have failed.
fn read_pieces(file: &dyn DiskFile, path: &Path, bytes: &mut [u8], lost: &mut Lost) -> io::Result<()> {
    tracing::warn!(path = %path.display(), "a damaged segment is read in pieces, which may take minutes");
    let mut pieces: VecDeque<_> = split(0..bytes.len()).collect();
    let most = lost.failures + FAILURES_MAX;
    while let Some(piece) = pieces.pop_front() {
        let part = &mut bytes[piece.clone()];
        if lost.failures < most {
            match file.read_at_once(piece.start as u64, part) {
                Ok(_) => continue,
                Err(error) if error.kind() == ErrorKind::InvalidData => {
                    lost.fail(path, piece.len() + pieces.iter().map(Range::len).sum::<usize>());
                }
                Err(error) => return Err(error),
            }
            if piece.len() > PIECE_MIN {
                pieces.extend(split(piece));
                continue;
            }
        }
        part.fill(0);
        lost.bytes += part.len();
    }
    Ok(())
}

/// The pieces in which a piece is read that is not given back whole.
fn split(piece: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let size = piece.len().div_ceil(PIECES).max(1).next_multiple_of(PIECE_MIN);
    piece.clone().step_by(size).map(move |start| start..piece.end.min(start + size))
}
