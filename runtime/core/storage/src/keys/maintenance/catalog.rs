//! The index file of a full segment: its keys and their places, so that a start need not read the values (a hint file of Bitcask).
//!
//! Magic, version `u32`, zeros `u32`, store `u64`, segment `u32`, its length `u32`; then each record that is of use: offset `u32`, value length
//! `u32`, key length `u16`, kind `u8`, machine `u64`, for a deletion the place before which it deletes, key; at last the checksum (CRC-32C) of all.
//! Nothing is known from it alone: one that is missing or damaged is made again from its segment.

use std::io;

use parking_lot::Mutex;
use synod_protocols::StoreId;
use synod_wire::address::MachineId;

use super::progress::Progress;
use crate::disk::{Disk, DiskFile};
use crate::keys::appender::Appender;
use crate::keys::memory::index::RecordSummary;
use crate::keys::memory::view::KeysView;
use crate::keys::record::{RecordAction, RecordPlace, SegmentSeal};
use crate::keys::segment::{KeysSegment, catalog_draft_path, catalog_path, directory};
use crate::keys::space::has_space;
use crate::keys::walk::SegmentWalk;

/// The newest format this program reads, and the one it writes.
pub(crate) const CATALOG_VERSION: u32 = 1;

const MAGIC: &[u8; 8] = b"synodkix";
const HEADER: usize = 32;
/// The size of an entry without its key and the place of a deletion.
const ENTRY: usize = 19;
/// So many bytes are made durable at a time, so that no write waits long for them.
const SYNC_BYTES: u64 = 1 << 20;

/// An index file that is being written.
pub(crate) struct Catalog {
    number: u32,
    end: u64,
    walk: SegmentWalk,
    /// None before the first step.
    file: Option<Box<dyn DiskFile>>,
    buffer: Vec<u8>,
    length: u64,
    synced: u64,
    checksum: u32,
}

impl Catalog {
    pub(crate) fn begin(store: StoreId, number: u32, segment: &KeysSegment) -> Self {
        let end = u64::from(segment.length);
        let seal = SegmentSeal::new(store, number);
        let walk = SegmentWalk::new(&segment.file, seal, number, (u64::from(segment.start), end));
        let buffer = header(store, number, segment.length);
        Self { number, end, walk, file: None, buffer, length: 0, synced: 0, checksum: 0 }
    }

    pub(crate) fn number(&self) -> u32 {
        self.number
    }

    /// Goes through so many bytes of the segment.
    pub(crate) fn step(
        &mut self,
        appender: &Appender,
        view: &Mutex<KeysView>,
        budget: u64,
    ) -> io::Result<Progress> {
        let upto = self.end.min(self.walk.offset() + budget);
        while self.walk.offset() < upto {
            let Ok(Some((record, place))) = self.walk.next() else { return Ok(Progress::Unreadable) };
            let trace = RecordSummary::of(&record, place);
            let is_needed = match record.action {
                RecordAction::Put => {
                    let found = view.lock().index.find(record.machine, record.key);
                    found.is_some_and(|value| value.record == place)
                }
                RecordAction::Delete | RecordAction::Remove => true,
                RecordAction::Mark | RecordAction::Retire => false,
            };
            if is_needed {
                encode(&trace, &mut self.buffer);
            }
        }
        let is_done = self.walk.offset() >= self.end;
        if !has_space(self.write(&*appender.disk, is_done))? {
            // Without space the next start reads the segment.
            if self.file.take().is_some() {
                appender.disk.remove(&catalog_draft_path(self.number))?;
            }
            return Ok(Progress::NoSpace);
        }
        if !is_done {
            return Ok(Progress::Underway);
        }
        appender.disk.rename(&catalog_draft_path(self.number), &catalog_path(self.number))?;
        appender.disk.sync_directory(directory())?;
        if let Some(segment) = view.lock().index.segments.get_mut(&self.number) {
            segment.listed = true;
        }
        Ok(Progress::Done)
    }

    fn write(&mut self, disk: &dyn Disk, is_last: bool) -> io::Result<()> {
        self.checksum = crc32c::crc32c_append(self.checksum, &self.buffer);
        if is_last {
            self.buffer.extend_from_slice(&self.checksum.to_le_bytes());
        }
        if self.file.is_none() {
            let file = disk.open_at_once(&catalog_draft_path(self.number))?;
            file.set_length(0)?;
            self.file = Some(file);
        }
        let file = self.file.as_ref().expect("it was opened");
        file.write_at(self.length, &self.buffer)?;
        self.length += self.buffer.len() as u64;
        self.buffer.clear();
        if is_last || self.length - self.synced >= SYNC_BYTES {
            file.sync()?;
            self.synced = self.length;
        }
        Ok(())
    }
}

/// Reads the index file of a segment; none when it is missing or damaged, its version when that is a later one.
pub(crate) fn read_catalog(
    disk: &dyn Disk,
    store: StoreId,
    number: u32,
    length: u32,
) -> Result<Option<Vec<u8>>, u32> {
    let Ok(file) = disk.open(&catalog_path(number), false) else { return Ok(None) };
    let Ok(size) = file.length() else { return Ok(None) };
    let mut bytes = vec![0; size as usize];
    if file.read_at(0, &mut bytes).ok() != Some(bytes.len()) {
        return Ok(None);
    }
    let Some((covered, checksum)) = bytes.split_last_chunk() else { return Ok(None) };
    if crc32c::crc32c(covered) != u32::from_le_bytes(*checksum) || !covered.starts_with(MAGIC) {
        return Ok(None);
    }
    let version = covered[MAGIC.len()..].first_chunk().map_or(0, |version| u32::from_le_bytes(*version));
    if version > CATALOG_VERSION {
        return Err(version);
    }
    let is_its = covered.starts_with(&header(store, number, length));
    bytes.truncate(bytes.len() - 4);
    Ok(is_its.then_some(bytes))
}

/// The records that an index file names, which [`read_catalog`] gave.
pub(crate) fn entries(bytes: &[u8], segment: u32) -> impl Iterator<Item = RecordSummary<'_>> {
    let mut rest = &bytes[HEADER..];
    std::iter::from_fn(move || {
        let (entry, behind) = rest.split_first_chunk::<ENTRY>()?;
        let number = |at: usize| u32::from_le_bytes([entry[at], entry[at + 1], entry[at + 2], entry[at + 3]]);
        let place = RecordPlace { segment, offset: number(0) };
        let action = RecordAction::of(entry[10])?;
        let machine = MachineId(u64::from_le_bytes(*entry.last_chunk()?));
        let (before, behind) = match action {
            RecordAction::Delete | RecordAction::Remove => {
                let (before, behind) = behind.split_first_chunk()?;
                (RecordPlace::of_bytes(*before), behind)
            }
            RecordAction::Put | RecordAction::Mark | RecordAction::Retire => (place, behind),
        };
        let (key, behind) = behind.split_at_checked(usize::from(u16::from_le_bytes([entry[8], entry[9]])))?;
        rest = behind;
        Some(RecordSummary { action, machine, key, place, length: number(4), before })
    })
}

fn header(store: StoreId, number: u32, length: u32) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    out.extend_from_slice(&CATALOG_VERSION.to_le_bytes());
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&store.0.to_le_bytes());
    out.extend_from_slice(&number.to_le_bytes());
    out.extend_from_slice(&length.to_le_bytes());
    out
}

fn encode(trace: &RecordSummary<'_>, out: &mut Vec<u8>) {
    let key = u16::try_from(trace.key.len()).expect("the key's length was checked");
    out.extend_from_slice(&trace.place.offset.to_le_bytes());
    out.extend_from_slice(&trace.length.to_le_bytes());
    out.extend_from_slice(&key.to_le_bytes());
    out.push(trace.action as u8);
    out.extend_from_slice(&trace.machine.0.to_le_bytes());
    if matches!(trace.action, RecordAction::Delete | RecordAction::Remove) {
        out.extend_from_slice(&trace.before.to_bytes());
    }
    out.extend_from_slice(trace.key);
}
