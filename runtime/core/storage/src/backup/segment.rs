//! The file format of a segment: the committed entries of all groups between two cuts. `docs/internals/disk-format.md` has the bytes.
//!
//! It has the frames of a full backup, with one section for each group that has entries.

use std::io::Read;
use std::path::Path;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_protocols::LogIndex;
use synod_protocols::log::Entry;
use synod_protocols::raft::Record;
use synod_wire::decode;

use crate::backup::archive::{ArchiveEncoder, SectionHeader};
use crate::backup::archive_reader::ArchiveReader;
use crate::backup::fault::BackupFault;
use crate::backup::marks::{GroupMark, LogMarks};

/// Not that of a backup, so that no release restores a segment by itself.
const MAGIC: &[u8; 8] = b"synodseg";

/// Where a segment was taken, and which entries it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentHeader {
    /// The name of the cluster.
    pub cluster: String,
    /// The identity of the cluster, which a restore changes.
    pub identity: String,
    /// The node that wrote it.
    pub node: String,
    /// That node's version.
    pub program: String,
    /// The point from which it goes on. In the first segment of a chain, this has the groups of `marks` and the time 0.
    pub after: LogMarks,
    /// Its own point, with the same groups. It has each group's entries after `after`, up to this.
    pub marks: LogMarks,
    /// As [`ArchiveContents::is_moment`](super::ArchiveContents::is_moment).
    pub is_moment: bool,
    /// The parts of the cluster that only full backups have.
    pub uncovered: Vec<String>,
    /// The declared state machines that had no leader for this cut. Their marks are those of an earlier one.
    pub behind: Vec<String>,
}

/// Reads a segment front to back. Its entries count only once the end was reached, because a file can be cut off. Blocking.
pub struct SegmentReader<R> {
    frames: ArchiveReader<R>,
    header: SegmentHeader,
    /// The position of the present group, and its last entry that was read.
    group: Option<(usize, LogIndex)>,
    /// The position from which the next group is sought.
    sought_from: usize,
    /// Verified data of the present group.
    buffer: BytesMut,
}

/// Whether a file that begins with these bytes is a segment.
pub fn is_segment(beginning: &[u8]) -> bool {
    beginning.starts_with(MAGIC)
}

impl<R: Read> SegmentReader<R> {
    /// Reads the header. `path` names the segment in errors.
    ///
    /// # Errors
    /// [`BackupFault`] if it cannot be read, is damaged, or is no segment.
    pub fn open(reader: R, path: &Path) -> Result<Self, BackupFault> {
        let (frames, header) = ArchiveReader::open_as::<SegmentHeader>(reader, path, MAGIC)?;
        let mut ranges = header.after.groups.iter().zip(&header.marks.groups);
        if !header.marks.has_groups_of(&header.after) || ranges.any(|(from, to)| from.index > to.index) {
            return Err(frames.damaged());
        }
        Ok(Self { frames, header, group: None, sought_from: 0, buffer: BytesMut::new() })
    }

    /// Where it was taken, and which entries it has.
    #[must_use]
    pub fn header(&self) -> &SegmentHeader {
        &self.header
    }

    /// The next entry, and the position of its group in the marks. `None` at the end of a whole file.
    ///
    /// # Errors
    /// [`BackupFault`] if it is damaged, cut off, or lacks an entry.
    pub fn next_entry(&mut self) -> Result<Option<(usize, Entry)>, BackupFault> {
        loop {
            if let Some((position, _)) = self.group
                && let Some(entry) = self.next_of_group()?
            {
                return Ok(Some((position, entry)));
            }
            if self.next_group()?.is_none() {
                return Ok(None);
            }
        }
    }

    /// Skips the rest of this group, and begins the next one that has entries. `None` at the end of a whole file.
    pub fn next_group(&mut self) -> Result<Option<usize>, BackupFault> {
        self.buffer.clear();
        self.group = None;
        let section = self.frames.next_section()?;
        let (after, marks) = (&self.header.after.groups, &self.header.marks.groups);
        let position = (self.sought_from..marks.len()).find(|at| after[*at].index < marks[*at].index);
        if section != position.map(|at| marks[at].section_header()) {
            return Err(self.frames.damaged());
        }
        self.group = position.map(|at| (at, after[at].index));
        self.sought_from = position.map_or(marks.len(), |at| at + 1);
        Ok(position)
    }

    /// The next entry of the present group. `None` at its end.
    pub fn next_of_group(&mut self) -> Result<Option<Entry>, BackupFault> {
        let Some((position, last)) = self.group else { return Ok(None) };
        if last == self.header.marks.groups[position].index {
            return Ok(None);
        }
        let length = self.take(4)?.get_u32_le() as usize;
        match decode::<Record>(&self.take(length)?, length) {
            Ok(Record::Entry(entry)) if entry.index == last.next() => {
                self.group = Some((position, entry.index));
                Ok(Some(entry))
            }
            Ok(_) | Err(_) => Err(self.frames.damaged()),
        }
    }

    /// The buffer grows with the data that is there, so a wrong length takes no memory.
    fn take(&mut self, length: usize) -> Result<BytesMut, BackupFault> {
        while self.buffer.len() < length {
            let chunk = self.frames.next_chunk()?.ok_or_else(|| self.frames.damaged())?;
            self.buffer.extend_from_slice(&chunk);
        }
        Ok(self.buffer.split_to(length))
    }
}

impl ArchiveEncoder {
    /// Begins a segment, and gives its first bytes too. Each group that has entries is a section, and its data are records.
    pub fn begin_segment(header: &SegmentHeader) -> (Self, Bytes) {
        Self::begin_as(MAGIC, header)
    }
}

impl GroupMark {
    pub fn section_header(&self) -> SectionHeader {
        SectionHeader { part: self.part.clone(), section: self.section }
    }
}

/// Adds a record of the log to the data of a group. A frame may end within it.
pub fn put_segment_record(record: &[u8], data: &mut BytesMut) {
    data.put_u32_le(record.len() as u32);
    data.put_slice(record);
}

#[cfg(test)]
mod tests {
    use synod_protocols::log::Body;
    use synod_protocols::{LogTime, Term};
    use synod_wire::{Form, encode};

    use super::*;
    use crate::backup::archive_reader::has_last_frame;

    /// A whole segment, with one list of entries for each group.
    fn whole(header: &SegmentHeader, entries: &[Vec<Entry>]) -> Vec<u8> {
        let (mut encoder, first) = ArchiveEncoder::begin_segment(header);
        let mut pieces = vec![first];
        for (group, entries) in header.marks.groups.iter().zip(entries).filter(|it| !it.1.is_empty()) {
            pieces.push(encoder.section(&group.section_header()));
            for entry in entries {
                let (mut record, mut data) = (BytesMut::new(), BytesMut::new());
                encode(&Record::Entry(entry.clone()), Form::Compact, &mut record).unwrap();
                put_segment_record(&record, &mut data);
                pieces.push(encoder.data(&data));
            }
        }
        pieces.push(encoder.finish());
        pieces.concat()
    }

    /// Three shards, of which the second has no entries.
    fn header() -> SegmentHeader {
        let marks = |indexes: [u64; 3]| {
            let mark = |(section, index)| GroupMark {
                part: "entities/default".to_owned(),
                section,
                index: LogIndex(index),
                checksum: 0,
            };
            LogMarks { groups: (0..).zip(indexes).map(mark).collect(), ..LogMarks::default() }
        };
        SegmentHeader { after: marks([4, 9, 0]), marks: marks([6, 9, 1]), ..SegmentHeader::default() }
    }

    fn entries(indexes: [&[u64]; 3], bytes: usize) -> Vec<Vec<Entry>> {
        let entry = |index: &u64| {
            let body = Body::Command { session: None, payload: vec![7; bytes].into() };
            Entry { term: Term(2), index: LogIndex(*index), time: LogTime(*index), body }
        };
        indexes.iter().map(|group| group.iter().map(entry).collect()).collect()
    }

    fn read(file: &[u8]) -> Result<Vec<Vec<Entry>>, BackupFault> {
        let (mut segment, mut groups) = (SegmentReader::open(file, Path::new("file"))?, vec![Vec::new(); 3]);
        while let Some((position, entry)) = segment.next_entry()? {
            groups[position].push(entry);
        }
        Ok(groups)
    }

    #[test]
    fn entries_come_back_also_if_they_span_frames() {
        for bytes in [0, 3 << 19] {
            let written = entries([&[5, 6], &[], &[1]], bytes);
            let file = whole(&header(), &written);
            assert!(read(&file).unwrap() == written);
            assert!(is_segment(&file) && ArchiveReader::open(&file[..], Path::new("file")).is_err());
        }
    }

    #[test]
    fn a_segment_that_is_cut_changed_or_lacks_an_entry_is_refused() {
        let file = whole(&header(), &entries([&[5, 6], &[], &[1]], 3));
        assert!(has_last_frame(&file));
        for at in 0..file.len() {
            assert!(read(&file[..at]).is_err() && !has_last_frame(&file[..at]), "cut at {at}");
            let mut changed = file.clone();
            changed[at] ^= 0x10;
            assert!(read(&changed).is_err(), "changed at {at}");
        }
        let incomplete: [[&[u64]; 3]; 5] = [
            [&[5], &[], &[1]],
            [&[6], &[], &[1]],
            [&[], &[], &[1]],
            [&[5, 6], &[], &[]],
            [&[5, 6], &[10], &[1]],
        ];
        for indexes in incomplete {
            assert!(read(&whole(&header(), &entries(indexes, 3))).is_err(), "{indexes:?}");
        }
    }
}
