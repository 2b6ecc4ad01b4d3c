//! Keeps the entries of many segments in one temporary file, and gives those of one group in order, each once.

use std::io;
use std::path::Path;

use synod_protocols::LogIndex;
use synod_protocols::log::{Body, Entries, Entry};
use synod_protocols::small_code::SortCold;
use synod_protocols::vec_map::VecMap;
use synod_storage::{Disk, DiskFile};
use synod_wire::address::MachineId;
use synod_wire::{decode, encode_body};

/// The budget for memory holds so many batches of one group, and so many buffers of all groups.
const BATCHES: usize = 128;
const BUFFERS: usize = 4;

pub(super) struct EntrySpool {
    file: SpoolFile,
    groups: VecMap<MachineId, SpooledGroup>,
    memory_bytes: usize,
    read_bytes: u64,
    /// The number of entries that it has given.
    pub(super) replayed: u64,
}

struct SpoolFile {
    file: Box<dyn DiskFile>,
    length: u64,
    /// The size of the buffers of all groups.
    buffered_bytes: usize,
}

#[derive(Default)]
struct SpooledGroup {
    batches: Vec<SpooledBatch>,
    /// Consecutive entries that are in no batch yet, and their size.
    buffer: Vec<Entry>,
    buffered_bytes: usize,
}

/// Consecutive entries in the file.
struct SpooledBatch {
    first: LogIndex,
    last: LogIndex,
    offset: u64,
    length: usize,
    checksum: u32,
}

impl EntrySpool {
    pub(super) fn new(disk: &dyn Disk, memory_bytes: usize) -> io::Result<Self> {
        let file = SpoolFile { file: disk.open(Path::new("entries"), true)?, length: 0, buffered_bytes: 0 };
        Ok(Self { file, groups: VecMap::new(), memory_bytes, read_bytes: 0, replayed: 0 })
    }

    /// Adds an entry. It may have been added before.
    pub(super) fn push(&mut self, group: MachineId, entry: Entry) -> io::Result<()> {
        let group = self.groups.entry(group, SpooledGroup::default);
        let is_next = group.buffer.last().is_none_or(|last| last.index.next() == entry.index);
        if !is_next || group.buffered_bytes >= self.memory_bytes / BATCHES {
            self.file.write(group)?;
        }
        let bytes = memory_of(&entry);
        group.buffer.push(entry);
        group.buffered_bytes += bytes;
        self.file.buffered_bytes += bytes;
        if self.file.buffered_bytes < self.memory_bytes / BUFFERS { Ok(()) } else { self.flush() }
    }

    /// Writes all buffers. Call it before the first replay.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.groups.values_mut().try_for_each(|group| self.file.write(group))
    }

    /// Gives `apply` the entries of a group that follow `applied`, up to `mark`. Fails if one is missing.
    pub(super) fn replay(
        &mut self,
        group: MachineId,
        (mut applied, mark): (LogIndex, LogIndex),
        apply: &mut dyn FnMut(Entries) -> io::Result<()>,
        progress: &mut dyn FnMut(u64),
    ) -> io::Result<()> {
        let mut batches = self.groups.remove(&group).unwrap_or_default().batches;
        batches.sort_cold_by_key(|batch| batch.first);
        let mut gap_end = mark;
        for batch in batches {
            if batch.first > applied.next() {
                gap_end = gap_end.min(batch.first.previous());
            } else if applied < batch.last.min(mark) {
                let mut entries = self.file.read(&batch)?;
                entries.retain(|entry| applied < entry.index && entry.index <= mark);
                applied = batch.last.min(mark);
                self.replayed += entries.len() as u64;
                apply(entries.into())?;
            }
            self.read_bytes += batch.length as u64;
            progress(100 * self.read_bytes / self.file.length);
        }
        if applied >= mark {
            return Ok(());
        }
        let (first, last) = (applied.next().0, gap_end.0);
        Err(io::Error::other(format!("a segment is missing: none has the entries {first} to {last}")))
    }
}

impl SpoolFile {
    fn write(&mut self, group: &mut SpooledGroup) -> io::Result<()> {
        let entries = std::mem::take(&mut group.buffer);
        let Some((first, last)) = entries.first().zip(entries.last()) else { return Ok(()) };
        let bytes = encode_body(&entries);
        self.file.write_at(self.length, &bytes)?;
        group.batches.push(SpooledBatch {
            first: first.index,
            last: last.index,
            offset: self.length,
            length: bytes.len(),
            checksum: crc32c::crc32c(&bytes),
        });
        self.length += bytes.len() as u64;
        self.buffered_bytes -= std::mem::take(&mut group.buffered_bytes);
        Ok(())
    }

    fn read(&self, batch: &SpooledBatch) -> io::Result<Vec<Entry>> {
        let mut bytes = vec![0; batch.length];
        self.file.read_at(batch.offset, &mut bytes)?;
        if crc32c::crc32c(&bytes) != batch.checksum {
            return Err(io::Error::other("a temporary file does not read back"));
        }
        decode(&bytes, usize::MAX).map_err(io::Error::other)
    }
}

fn memory_of(entry: &Entry) -> usize {
    let body = match &entry.body {
        Body::Command { payload: bytes, .. } | Body::Configuration(bytes) => bytes.len(),
        Body::Noop | Body::Withheld => 0,
    };
    size_of::<Entry>() + body
}

#[cfg(test)]
mod tests {
    use synod_protocols::prng::Prng;
    use synod_protocols::{LogTime, Term};
    use synod_storage::SimDisk;

    use super::*;

    #[test]
    fn any_overlapping_ranges_give_each_entry_once_or_name_the_first_gap() {
        for seed in 0..300 {
            let (mut rng, disk) = (Prng::fork(seed, 0), SimDisk::default());
            let mut spool = EntrySpool::new(&disk, 1 << rng.below(20)).unwrap();
            let mut is_added = [[false; 60]; 2];
            for _ in 0..rng.below(24) {
                let (group, first) = (rng.below(2), 1 + rng.below(30));
                for index in first..first + rng.below(25) {
                    let entry = Entry {
                        term: Term(group),
                        index: LogIndex(index),
                        time: LogTime::ZERO,
                        body: Body::Noop,
                    };
                    spool.push(MachineId(group), entry).unwrap();
                    is_added[group as usize][index as usize] = true;
                }
            }
            spool.flush().unwrap();
            for (group, is_added) in (0..).zip(is_added) {
                let (base, mark, mut given) = (rng.below(15), rng.below(40), Vec::new());
                let mut apply = |entries: Entries| {
                    given.extend(entries.iter().map(|entry| (entry.term.0, entry.index.0)));
                    Ok(())
                };
                let range = (LogIndex(base), LogIndex(mark));
                let result = spool.replay(MachineId(group), range, &mut apply, &mut |_| {});
                let gap = (base + 1..=mark).find(|index| !is_added[*index as usize]);
                let expected = (base + 1..gap.unwrap_or(mark + 1)).map(|index| (group, index));
                assert_eq!(given, Vec::from_iter(expected), "seed {seed}");
                match (gap, result) {
                    (Some(gap), Err(error)) => {
                        assert!(error.to_string().contains(&format!("entries {gap} to")))
                    }
                    (gap, result) => assert!(gap.is_none() && result.is_ok(), "seed {seed}"),
                }
            }
        }
    }
}
