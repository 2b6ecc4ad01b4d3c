//! Opening a store: taking up the segments that were left behind.
//!
//! The newest segment is read first: it says which others belong to the store, and it alone may end in what a crash has torn. Nothing is changed
//! before all have been found good.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::{Disk, DiskFile};
use crate::keys::header::{HEADER_BASE, KeysHeader, KeysHeaderFault, VERSION};
use crate::keys::maintenance::catalog::{CATALOG_VERSION, entries, read_catalog};
use crate::keys::memory::index::{KeyIndex, RecordSummary};
use crate::keys::options::KeysReport;
use crate::keys::record::{MARK_BYTES, RecordAction, SegmentSeal, greatest_mark};
use crate::keys::segment::{
    KeysSegment, catalog_number, catalog_path, directory, segment_number, segment_path,
};
use crate::keys::walk::{CHUNK, SegmentWalk};
use crate::keys::watermark::{WATERMARK, Watermark};
use crate::log::OpenError;

/// What was found of a store.
pub(crate) struct FoundKeys {
    pub(crate) index: KeyIndex,
    pub(crate) newest: Tail,
    /// Files that do not belong to the store any more.
    pub(crate) left: Vec<PathBuf>,
    pub(crate) report: KeysReport,
}

/// The newest segment.
pub(crate) struct Tail {
    pub(crate) header: KeysHeader,
    pub(crate) file: Arc<dyn DiskFile>,
    /// Where its first record is.
    pub(crate) start: u64,
    /// Where the last whole write ends.
    pub(crate) end: u64,
    /// Up to where a mark says that it is durable.
    pub(crate) proven: u64,
    /// Up to where there is anything but zeros.
    pub(crate) used: u64,
    /// Segments that are not needed any more.
    retired: BTreeSet<u32>,
}

/// Reads a store; none when there is none.
pub(crate) fn find(disk: &dyn Disk) -> Result<Option<FoundKeys>, OpenError> {
    let names = disk.list(directory()).map_err(|source| io_error("list", directory(), source))?;
    let newest = names.iter().filter_map(|name| segment_number(name)).max();
    let newest = newest.map(|number| read_tail(disk, number)).transpose()?;
    check_watermark(disk, newest.as_ref())?;
    let Some(newest) = newest else { return Ok(None) };
    let needed: Vec<(u32, u32)> =
        newest.header.others.iter().map(|(&number, &length)| (number, length)).collect();
    let needed = needed.into_iter().filter(|(number, _)| !newest.retired.contains(number));
    let (mut index, mut report) = (KeyIndex::default(), KeysReport::default());
    for (number, length) in needed {
        take(disk, &mut index, &mut report, &newest.header, (number, length))?;
    }
    replay(&mut index, &newest.header, &newest.file, (newest.start, newest.end))?;
    report.segments_scanned += 1;
    report.segments = index.segments.len() as u64;
    report.records = index.total() as u64;
    report.torn_bytes = newest.used.saturating_sub(newest.end);
    let is_left = |name: &PathBuf| {
        let number = segment_number(name).or_else(|| catalog_number(name));
        number.map_or(name != Path::new(WATERMARK), |number| !index.segments.contains_key(&number))
    };
    let left = names.into_iter().filter(is_left).map(|name| directory().join(name)).collect();
    Ok(Some(FoundKeys { index, newest, left, report }))
}

/// Refuses a store that ends before a position that was durable.
fn check_watermark(disk: &dyn Disk, newest: Option<&Tail>) -> Result<(), OpenError> {
    let Some(Watermark { store, end }) = Watermark::read(disk) else { return Ok(()) };
    match newest {
        Some(tail) if tail.header.store != store || tail.header.number > end.segment => Ok(()),
        Some(tail) if tail.header.number == end.segment => {
            let reason = format!("its end is lost: records up to {} had been made durable", end.offset);
            if tail.end < u64::from(end.offset) {
                Err(corrupt(end.segment, tail.end, reason))
            } else {
                Ok(())
            }
        }
        Some(_) | None => Err(corrupt(end.segment, 0, "the segment is missing")),
    }
}

/// Takes up a full segment, from its index file if there is a good one.
fn take(
    disk: &dyn Disk,
    index: &mut KeyIndex,
    report: &mut KeysReport,
    newest: &KeysHeader,
    (number, length): (u32, u32),
) -> Result<(), OpenError> {
    let (header, file, start) = read_header(disk, number)?;
    if header.store != newest.store {
        return Err(corrupt(number, 0, "this is a segment of another store"));
    }
    let found = file.length().map_err(|source| io_error("measure", segment_path(number), source))?;
    if found < u64::from(length) {
        let reason = format!("the file is cut: {found} of {length} bytes are there");
        return Err(corrupt(number, found, reason));
    }
    let catalog = read_catalog(disk, header.store, number, length);
    let catalog = catalog.map_err(|found| OpenError::Version {
        path: catalog_path(number),
        found,
        known: CATALOG_VERSION,
    })?;
    let Some(catalog) = catalog else {
        report.segments_scanned += 1;
        return replay(index, &header, &file, (start, u64::from(length)));
    };
    let segment = KeysSegment { length, listed: true, ..KeysSegment::new(&file, start as u32) };
    index.segments.insert(number, segment);
    entries(&catalog, number).for_each(|trace| index.apply(&trace));
    Ok(())
}

/// Takes up the records of a segment, which end where they should.
fn replay(
    index: &mut KeyIndex,
    header: &KeysHeader,
    file: &Arc<dyn DiskFile>,
    (start, end): (u64, u64),
) -> Result<(), OpenError> {
    let number = header.number;
    index.segments.insert(number, KeysSegment::new(file, start as u32));
    let mut walk = SegmentWalk::new(file, SegmentSeal::new(header.store, number), number, (start, end));
    while let Some((record, place)) = walk.next().map_err(|error| unreadable(number, error))? {
        index.apply(&RecordSummary::of(&record, place));
    }
    if walk.offset() == end { Ok(()) } else { Err(corrupt(number, walk.offset(), "the record is damaged")) }
}

/// Reads the newest segment up to its last whole write. What follows is a torn tail, unless a mark says that it was durable.
fn read_tail(disk: &dyn Disk, number: u32) -> Result<Tail, OpenError> {
    let (header, file, start) = read_header(disk, number)?;
    let failed = |error| unreadable(number, error);
    let length = file.length().map_err(failed)?;
    let seal = SegmentSeal::new(header.store, number);
    let mut walk = SegmentWalk::new(&file, seal, number, (start, length));
    let (mut end, mut proven, mut retired) = (start, start, BTreeSet::new());
    while let Some((record, _)) = walk.next().map_err(failed)? {
        match record.action {
            RecordAction::Mark => proven = proven.max(u64::from(record.number())),
            RecordAction::Retire => drop(retired.insert(record.number())),
            RecordAction::Put | RecordAction::Delete | RecordAction::Remove => {}
        }
        if record.closes {
            end = walk.offset();
        }
    }
    let (used, durable) = read_rest(&*file, seal, end, length).map_err(failed)?;
    if durable > end {
        let reason = format!("the record is damaged, and records up to {durable} had been made durable");
        return Err(corrupt(number, walk.offset(), reason));
    }
    Ok(Tail { header, file, start, end, proven, used, retired })
}

/// Up to where there is anything but zeros behind `end`, and the greatest durable offset of which a mark there speaks.
fn read_rest(file: &dyn DiskFile, seal: SegmentSeal, end: u64, length: u64) -> io::Result<(u64, u64)> {
    let (mut used, mut durable) = (end, 0);
    let mut from = end;
    while from < length {
        let mut bytes = vec![0; (length - from).min(CHUNK) as usize];
        let read = file.read_at(from, &mut bytes)?;
        bytes.truncate(read);
        if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
            used = from + last as u64 + 1;
            durable = durable.max(greatest_mark(&bytes, seal, from as u32).unwrap_or(0));
        }
        if from + read as u64 >= length || read < MARK_BYTES {
            break;
        }
        // A mark may stand across two chunks.
        from += (read - MARK_BYTES + 1) as u64;
    }
    Ok((used, u64::from(durable)))
}

/// Opens a segment and reads its header; gives where its first record is.
fn read_header(disk: &dyn Disk, number: u32) -> Result<(KeysHeader, Arc<dyn DiskFile>, u64), OpenError> {
    let path = || segment_path(number);
    let file = disk.open(&path(), false).map_err(|source| match source.kind() {
        ErrorKind::NotFound => corrupt(number, 0, "the segment is missing"),
        _ => io_error("open", path(), source),
    })?;
    let refused = |refused| match refused {
        KeysHeaderFault::Garbage => corrupt(number, 0, "this is not the header of a segment"),
        KeysHeaderFault::Version(found) => OpenError::Version { path: path(), found, known: VERSION },
    };
    let read = |length: u64| {
        let mut bytes = vec![0; length as usize];
        let read = file.read_at(0, &mut bytes).map_err(|error| unreadable(number, error))?;
        bytes.truncate(read);
        Ok::<_, OpenError>(bytes)
    };
    let length = KeysHeader::length(&read(HEADER_BASE as u64)?).map_err(refused)?;
    if length > file.length().map_err(|source| io_error("measure", path(), source))? {
        return Err(refused(KeysHeaderFault::Garbage));
    }
    let header = KeysHeader::decode(&read(length)?).map_err(refused)?;
    if header.number != number {
        return Err(corrupt(number, 0, format!("this is segment {:08x}", header.number)));
    }
    Ok((header, Arc::from(file), length))
}

/// A disk that does not give back what it took is as damaged as one that gives back something else.
fn unreadable(segment: u32, error: io::Error) -> OpenError {
    match error.kind() {
        ErrorKind::InvalidData => corrupt(segment, 0, format!("cannot be read: {error}")),
        _ => io_error("read", segment_path(segment), error),
    }
}

fn corrupt(segment: u32, offset: u64, reason: impl Into<String>) -> OpenError {
    OpenError::Corrupt { path: segment_path(segment), offset, reason: reason.into() }
}

/// An operation on a file that the disk refused.
pub(crate) fn io_error(operation: &'static str, path: impl AsRef<Path>, source: io::Error) -> OpenError {
    OpenError::Io { operation, path: path.as_ref().into(), source }
}
