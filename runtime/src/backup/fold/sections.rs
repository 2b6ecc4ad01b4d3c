//! Brings one section of a base up to its mark: a shard, the first map or a declared state machine.

use std::io::{self, Read, Write};
use std::path::Path;

use bytes::Bytes;
use synod_cluster::node::KV;
use synod_cluster::replicated::{OpenReplay, part_of_service};
use synod_entities::{LaterErasures, PoolName, ShardReplay};
use synod_protocols::LogIndex;
use synod_protocols::log::{Entries, SnapshotMeta};
use synod_protocols::raft::Restoration;
use synod_storage::{BackupReader, LogMarks, ScratchStore, SectionHeader, write_backup};
use synod_wire::address::MachineId;

use crate::backup::fold::entry_spool::EntrySpool;

/// The temporary file with the last service's section.
const SERVICE_FILE: &str = "service";

pub(super) struct SectionFold<'a> {
    pub(super) scratch: &'a ScratchStore,
    pub(super) spool: EntrySpool,
    pub(super) memory_bytes: usize,
    /// Those of the point.
    pub(super) marks: &'a LogMarks,
    pub(super) erasures: LaterErasures,
    pub(super) progress: &'a mut dyn FnMut(u64),
    /// The number of entities that it has erased.
    pub(super) erased: u64,
}

/// Names a group's entries and files on the temporary disk.
pub(super) fn group_of(part: &str, section: u32) -> MachineId {
    MachineId::of(part, &section.to_string())
}

impl SectionFold<'_> {
    pub(super) fn shard(
        &mut self,
        pool: &PoolName,
        (section, base): (&SectionHeader, &mut dyn Read),
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let group = group_of(&section.part, section.section);
        let mut shard = ShardReplay::open(self.scratch, group, base, self.memory_bytes)?;
        self.replay(section, shard.index(), &mut |entries| shard.apply(entries))?;
        self.erased += shard.erase(&mut self.erasures, (pool, section.section), self.marks.taken_ms)?;
        shard.finish(out)
    }

    /// Says whether the result differs from the leader's state. `path` names the base in errors.
    pub(super) fn service(
        &mut self,
        open: OpenReplay,
        (section, base): (&SectionHeader, &mut dyn Read),
        path: &Path,
        out: &mut dyn Write,
    ) -> io::Result<bool> {
        let mut snapshot = BackupReader::open(base, path).map_err(io::Error::other)?;
        let mut header = snapshot.header().clone();
        let mut state = open(&mut snapshot, header.index)?;
        snapshot.verify().map_err(io::Error::other)?;
        self.replay(section, header.index, &mut |entries| {
            if let Some(last) = entries.last() {
                header.index = last.index;
                header.term = last.term;
                header.time = last.time;
            }
            state.apply(entries)
        })?;
        // A restore makes a configuration of its own.
        let meta = SnapshotMeta {
            index: header.index,
            term: header.term,
            time: header.time,
            configuration: Bytes::new(),
        };
        let file = Path::new(SERVICE_FILE);
        let written = write_backup(&*self.scratch.disk, file, &header, meta, |out| state.write_to(out));
        written.map_err(io::Error::other)?;
        if section.part == part_of_service(KV) && !self.erasures.is_empty() {
            let folded: &mut dyn Read = &mut self.scratch.read(file)?;
            self.erasures.read_schemas(&mut BackupReader::open(folded, file).map_err(io::Error::other)?)?;
        }
        io::copy(&mut self.scratch.read(file)?, out)?;
        Ok(state.differs)
    }

    /// A base that is ahead of the point keeps its state. The later of two consistent cuts in each group is a consistent cut too.
    fn replay(
        &mut self,
        SectionHeader { part, section }: &SectionHeader,
        base: LogIndex,
        apply: &mut dyn FnMut(Entries) -> io::Result<()>,
    ) -> io::Result<()> {
        let Some(mark) = self.marks.index_of(part, *section) else { return Ok(()) };
        if Restoration::parts(base, mark) {
            return Err(io::Error::other("a restore or a recovery lies between the base and the segments"));
        }
        self.spool.replay(group_of(part, *section), (base, mark), apply, &mut *self.progress)
    }
}
