//! The log as it is at one moment, and the one place where it is appended to.
//!
//! Only jobs of the log's worker touch it, one after another. An error of any method here is final.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_protocols::StoreId;
use synod_wire::address::MachineId;
use tokio::time::Instant;

use crate::disk::{Disk, DiskFile};
use crate::log::counters::LogCounters;
use crate::log::index::Index;
use crate::log::record::{LogFileHeader, LogRecord, LogRecordKind, SEGMENT_HEADER, Seal};
use crate::log::segment::{SegmentFile, Spare, directory, limit, marks_limit, segment_path, spare_path};
use crate::log::slot::RecordSlot;
use crate::log_options::LogOptions;

/// Keep no more memory than this between commits.
const BUFFER_KEPT: usize = 4 << 20;

/// The state of an open log.
pub(crate) struct Engine {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) options: LogOptions,
    pub(crate) counters: LogCounters,
    pub(crate) store: StoreId,
    /// All segments, the oldest one in use first, the head last.
    pub(crate) segments: BTreeMap<u64, SegmentFile>,
    pub(crate) head: LogHead,
    /// Records that are appended and not written: those that end at the head.
    pub(crate) buffer: Vec<u8>,
    pub(crate) spares: VecDeque<Spare>,
    pub(crate) index: Index,
    /// Up to where the head's segment has been overwritten with zeros.
    pub(crate) zeroed: u64,
    pub(crate) cleaning: CleaningProgress,
}

/// Where the next record goes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogHead {
    pub(crate) segment: u64,
    pub(crate) capacity: u64,
    pub(crate) offset: u64,
    /// The last record's sequence number.
    pub(crate) sequence: u64,
    /// The last record's checksum.
    pub(crate) checksum: u32,
    /// The last record known to be durable.
    pub(crate) durable: u64,
    /// The last record but marks, unless a record says that it is durable.
    pub(crate) unsaid: u64,
}

/// How far the cleaning of the oldest segment has come.
#[derive(Default)]
pub(crate) struct CleaningProgress {
    /// The oldest segment in use.
    pub(crate) oldest: u64,
    /// Segments before this one go, however much of them is of use.
    pub(crate) retired_before: u64,
    /// What is still to be looked at in it; `None` before the first look.
    pub(crate) candidates: Option<Vec<(MachineId, LogRecordKind, u64, RecordSlot)>>,
}

impl Engine {
    /// Appends a record, in the next segment if need be; written by the next [`Engine::flush`].
    pub(crate) fn append(
        &mut self,
        kind: LogRecordKind,
        machine: MachineId,
        place: u64,
        body: &[u8],
    ) -> io::Result<()> {
        if self.head.offset + LogRecord::size(body.len() as u64) > limit(self.head.capacity) {
            self.rotate()?;
        }
        self.put(kind, machine, place, body);
        Ok(())
    }

    /// Appends a mark if the head's segment has room for it below `limit`; false otherwise.
    pub(crate) fn mark(&mut self, limit: u64) -> bool {
        let fits = self.head.offset + LogRecord::size(0) <= limit;
        if fits {
            self.put(LogRecordKind::Mark, MachineId(0), self.cleaning.oldest, &[]);
        }
        fits
    }

    /// Appends a mark if there is something durable of which no record says so, and room; false otherwise.
    pub(crate) fn mark_durable(&mut self) -> bool {
        self.head.unsaid > 0 && self.mark(limit(self.head.capacity))
    }

    /// Writes what is appended, with one write.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            let start = self.head.offset - self.buffer.len() as u64;
            self.head_file().file.write_at(start, &self.buffer)?;
            self.counters.bytes.inc_by(self.buffer.len() as u64);
            self.buffer.clear();
            self.buffer.shrink_to(BUFFER_KEPT);
        }
        Ok(())
    }

    /// Makes everything appended durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        self.flush()?;
        if self.head.durable < self.head.sequence {
            self.timed_sync(&*self.head_file().file)?;
            self.counters.syncs.inc();
            self.head.durable = self.head.sequence;
        }
        Ok(())
    }

    /// Stores one byte in a file of its own, and gives the room back. An error here does not end the log.
    pub(crate) fn probe_disk(&self) -> io::Result<()> {
        let file = self.disk.open_at_once(Path::new("probe"))?;
        file.write_at(0, &[1])?;
        self.timed_sync(&*file)?;
        file.set_length(0)
    }

    /// A segment that is open, and no longer in the directory.
    pub(crate) fn deleted_segment(&self) -> Option<PathBuf> {
        let names = self.disk.list(directory()).ok()?;
        let is_listed = |path: &Path| names.iter().any(|name| Some(name.as_os_str()) == path.file_name());
        self.segments.keys().map(|number| segment_path(*number)).find(|path| !is_listed(path))
    }

    fn timed_sync(&self, file: &dyn DiskFile) -> io::Result<()> {
        let begun = Instant::now();
        file.sync().inspect(|()| self.counters.sync_seconds.observe(begun.elapsed().as_secs_f64()))
    }

    /// Begins the next segment. It exists durably before the last record of this one says so, and this one is durable with all
    /// its records before anything is written to the next one.
    pub(super) fn rotate(&mut self) -> io::Result<()> {
        self.flush()?;
        let spare = self.spares.pop_front().ok_or(io::ErrorKind::StorageFull)?;
        let mut end = Vec::new();
        let record = self.next_record(LogRecordKind::End, MachineId(0), self.head.segment + 1);
        let checksum = record.encode(&[], self.seal(), &mut end);
        debug_assert!(self.head.offset + end.len() as u64 <= self.head.capacity, "room is kept for the end");
        let header = LogFileHeader {
            store: self.store,
            number: self.head.segment + 1,
            first_sequence: record.sequence + 1,
            durable: self.head.durable,
            oldest: self.cleaning.oldest,
            previous: checksum,
            capacity: spare.segment.capacity,
        };
        let segment = begin_segment(&*self.disk, spare, &header)?;

        let ended = self.head_file();
        ended.file.write_at(self.head.offset, &end)?;
        ended.file.sync()?;
        self.counters.syncs.inc_by(2);
        self.counters.bytes.inc_by(end.len() as u64 + SEGMENT_HEADER);
        self.head = LogHead {
            segment: header.number,
            capacity: segment.capacity,
            offset: SEGMENT_HEADER,
            sequence: record.sequence,
            checksum,
            durable: record.sequence,
            unsaid: record.sequence,
        };
        self.segments.insert(header.number, segment);
        self.counters.segments.set(self.segments.len() as i64);
        self.zeroed = 0;
        Ok(())
    }

    /// Overwrites what lies ahead with zeros, if it is time: the next commits then change no metadata of the file.
    pub(crate) fn write_zeros(&mut self) -> io::Result<()> {
        if self.wants_zeros() {
            let start = self.zeroed.max(self.head.offset);
            let end = self.head.capacity.min(self.head.offset + self.options.zeros_ahead);
            self.head_file().file.write_at(start, &vec![0; (end - start) as usize])?;
            self.zeroed = end;
        }
        Ok(())
    }

    /// Whether it is time for [`Engine::write_zeros`].
    pub(crate) fn wants_zeros(&self) -> bool {
        let wanted = self.head.offset + self.options.zeros_ahead / 2;
        self.options.zeros_ahead > 0 && self.zeroed < wanted.min(self.head.capacity)
    }

    /// How far marks may reach that give space back.
    pub(crate) fn marks_limit(&self) -> u64 {
        marks_limit(self.head.capacity)
    }

    pub(crate) fn head_file(&self) -> &SegmentFile {
        self.segments.get(&self.head.segment).expect("the head's segment is open")
    }

    fn seal(&self) -> Seal {
        Seal::new(self.store, self.head.segment)
    }

    fn next_record(&self, kind: LogRecordKind, machine: MachineId, place: u64) -> LogRecord {
        let LogHead { sequence, durable, checksum, .. } = self.head;
        LogRecord { kind, machine, place, sequence: sequence + 1, durable, previous: checksum }
    }

    fn put(&mut self, kind: LogRecordKind, machine: MachineId, place: u64, body: &[u8]) {
        let record = self.next_record(kind, machine, place);
        let slot = RecordSlot::new(self.head.segment, self.head.offset, body.len());
        self.head.checksum = record.encode(body, self.seal(), &mut self.buffer);
        self.head.sequence = record.sequence;
        self.head.offset += slot.size();
        if kind != LogRecordKind::Mark {
            self.head.unsaid = record.sequence;
        } else if record.durable >= self.head.unsaid {
            self.head.unsaid = 0;
        }
        self.index.apply(&record, slot, &mut |_| {});
        self.counters.records.inc();
    }
}

/// Reserves the room of a segment.
pub(crate) fn reserve(disk: &dyn Disk, number: u64, capacity: u64) -> io::Result<Spare> {
    let path = spare_path(number);
    // Commits wait for this one, and go on without reserved room.
    let file = disk.open_at_once(&path)?;
    if let Err(error) = file.reserve(capacity) {
        // The empty file is found and used by the next attempt if it cannot be removed.
        let _ = disk.remove(&path);
        return Err(error);
    }
    Ok(Spare { path, segment: SegmentFile { file, capacity } })
}

/// Makes a segment of reserved room: header first, then the name.
pub(crate) fn begin_segment(
    disk: &dyn Disk,
    spare: Spare,
    header: &LogFileHeader,
) -> io::Result<SegmentFile> {
    spare.segment.file.write_at(0, &header.encode())?;
    spare.segment.file.sync()?;
    disk.rename(&spare.path, &segment_path(header.number))?;
    disk.sync_directory(directory())?;
    Ok(spare.segment)
}
