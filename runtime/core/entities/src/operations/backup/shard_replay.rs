//! Applies stored entries to one shard of a backup, without a node. Blocking.
//!
//! As on a node, changes beyond a budget are flushed to runs, so memory does not grow with the shard or with the entries.

use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use synod_cluster::Applied;
use synod_cluster::driver::Host;
use synod_cluster::replicated::{ReplicaHost, SharedReplica, replay_entries, write_no_sessions};
use synod_protocols::LogIndex;
use synod_protocols::log::{Entries, SnapshotMeta};
use synod_protocols::session::SessionLimits;
use synod_storage::{ScratchStore, SnapshotLane};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::naming::pool::PoolName;
use crate::operations::backup::export::{head_of, read_head};
use crate::operations::backup::later_erasures::LaterErasures;
use crate::persistence::journal::Journal;
use crate::persistence::merge_policy::RunLimits;
use crate::persistence::run_merge::RunMerge;

/// A section takes up to so many times its size in memory.
const EXPANSION: usize = 8;

pub struct ShardReplay<'a> {
    scratch: &'a ScratchStore,
    machine: MachineId,
    shared: Arc<SharedReplica<Journal>>,
    host: ReplicaHost<Journal>,
    /// The last entry that it has applied.
    meta: SnapshotMeta,
    memory_bytes: usize,
    /// The memory that no flush frees, when the runs were last opened.
    pinned_bytes: usize,
}

impl<'a> ShardReplay<'a> {
    /// Reads a shard's section. `machine` names its files, and `memory_bytes` is the budget for its changes.
    pub fn open(
        scratch: &'a ScratchStore,
        machine: MachineId,
        section: &mut dyn Read,
        memory_bytes: usize,
    ) -> io::Result<Self> {
        let (position, time) = read_head(section)?;
        let meta =
            SnapshotMeta { index: position.index, term: position.term, time, configuration: Bytes::new() };
        let mut journal = Journal::default();
        journal.run_limits = Some(run_limits());
        let shared = Arc::new(SharedReplica::new(journal, SessionLimits::default()));
        let host = ReplicaHost::new(shared.clone(), Arc::default());
        let mut replay = Self { scratch, machine, shared, host, meta, memory_bytes, pinned_bytes: 0 };
        replay.load(section)?;
        Ok(replay)
    }

    /// The last entry whose effect it contains.
    pub const fn index(&self) -> LogIndex {
        self.meta.index
    }

    /// Applies the next entries.
    pub fn apply(&mut self, entries: Entries) -> io::Result<()> {
        let Some(last) = entries.last() else { return Ok(()) };
        self.meta.index = last.index;
        self.meta.term = self.meta.term.max(last.term);
        self.meta.time = last.time;
        replay_entries(&mut self.host, entries)?;
        let usage = self.with(|journal| journal.usage());
        if usage.changes + usage.pinned.saturating_sub(self.pinned_bytes) < self.memory_bytes {
            return Ok(());
        }
        self.flush()
    }

    /// Applies the erasures that it lacks, and gives their number. Call it after the last entries.
    pub fn erase(
        &self,
        erasures: &mut LaterErasures,
        shard: (&PoolName, u32),
        point_ms: u64,
    ) -> io::Result<u64> {
        let at = Applied { index: self.meta.index, time: self.meta.time, session: None };
        self.with(|journal| erasures.apply(journal, shard, at, point_ms))
    }

    /// Writes its section, and deletes its files.
    pub fn finish(self, out: &mut dyn Write) -> io::Result<()> {
        let SnapshotMeta { index, term, time, .. } = self.meta;
        out.write_all(&head_of([index.0, term.0, time.0]))?;
        let mut frozen = self.with(|journal| journal.freeze());
        while let Some(piece) = frozen.next_piece()? {
            out.write_all(&piece)?;
        }
        self.scratch.remove(self.machine)
    }

    /// A small shard needs no file, which saves its syncs.
    fn load(&mut self, section: &mut dyn Read) -> io::Result<()> {
        let (mut start, small_bytes) = (Vec::new(), self.memory_bytes / EXPANSION);
        write_no_sessions(&mut start)?;
        if (&mut *section).take(small_bytes as u64).read_to_end(&mut start)? < small_bytes {
            drop(self.host.thaw().read(&self.meta, &mut &start[..])?.put());
            return Ok(());
        }
        self.scratch.put(self.machine, self.meta.clone(), &mut start.as_slice().chain(section))?;
        self.open_runs()
    }

    fn open_runs(&mut self) -> io::Result<()> {
        let (sender, mut opened) = oneshot::channel();
        let (thaw, snapshots) = (self.host.thaw(), self.scratch.snapshots());
        thaw.read_newest(snapshots, self.machine, Box::new(move |attempt| drop(sender.send(attempt))));
        let attempt = opened.try_recv().map_err(io::Error::other)?;
        let (_, thawed) = attempt.map_err(|(fault, _)| io::Error::other(fault))??;
        drop(thawed.put());
        self.pinned_bytes = self.with(|journal| journal.usage().pinned);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        let (frozen, machine, meta) = (self.host.snapshot(), self.machine, self.meta.clone());
        self.scratch.write(|snapshots, done| frozen.store(snapshots, machine, meta, done))?;
        self.with(|journal| journal.shrink_caches(0.0));
        while let Some(merge) = self.with(|journal| next_merge(journal)) {
            let replica = self.shared.clone();
            self.scratch.write(|snapshots, done| {
                merge.start(snapshots, (SnapshotLane::Merges, machine), replica, done)
            })?;
        }
        // The segments of feeds stay in memory after a flush. Opening the runs leaves them on the disk.
        if self.with(|journal| journal.usage().pinned) > self.pinned_bytes + self.memory_bytes / 2 {
            self.open_runs()?;
        }
        Ok(())
    }

    fn with<T>(&self, work: impl FnOnce(&mut Journal) -> T) -> T {
        work(&mut self.shared.state().application.machine)
    }
}

/// Only one shard has files at a time.
fn run_limits() -> RunLimits {
    RunLimits::new(0, 1)
}

fn next_merge(journal: &Journal) -> Option<RunMerge> {
    let files = journal.records().files();
    let sizes = Vec::from_iter(files.iter().map(|run| Some(run.file.length())));
    Some(RunMerge::new(&files[run_limits().choose(&sizes, u64::MAX)?]))
}
