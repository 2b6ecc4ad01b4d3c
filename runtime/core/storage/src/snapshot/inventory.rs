//! The directory of the snapshots and what is known of its files.
//!
//! The file of a machine's snapshot is replaced by rename only. Drafts and parts go when the node starts, unless their rest may yet come.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;
use synod_protocols::NodeId;
use synod_protocols::log::SnapshotMeta;
use synod_telemetry::{Counter, Metrics};
use synod_wire::address::MachineId;
use tokio::sync::Semaphore;

use crate::disk::Disk;
use crate::snapshot::content::{NewIndex, OnPlaced, ReadBack, SnapshotContent};
use crate::snapshot::cursor::Cursor;
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::index_file::{read_index, write_index};
use crate::snapshot::names::{
    RunName, directory, index_path, is_listed, list_names, set_aside, snapshot_path, sync_names,
};
use crate::snapshot::partial::Partial;
use crate::snapshot::run_lists::RunLists;
use crate::snapshot::survey::SnapshotSurvey;
use crate::snapshot::workers::{SnapshotLane, SnapshotWorkers};
use crate::snapshot::writer::SnapshotWriter;
use crate::worker::Worker;

/// How many snapshots are sent at once: each is an open file, of which a process may have no more than so many.
const SENT_AT_ONCE: usize = 16;
/// A whole snapshot is synced each time that this many bytes have been written. The step is small, because the job never pauses.
const SYNC_STEP: u64 = 1 << 20;

/// What the handles of a node's snapshots share.
pub(super) struct SnapshotInventory {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) workers: Arc<SnapshotWorkers>,
    pub(super) bytes: Counter,
    pub(super) damaged: Counter,
    pub(super) lost_at_start: Vec<(MachineId, PathBuf)>,
    pub(super) turns: Semaphore,
    pub(super) runs: RunLists,
    /// Held while names change, because several workers change those of one machine.
    pub(super) placing: Mutex<()>,
    pub(super) is_closed: AtomicBool,
    /// The size of the runs that are being written.
    pub(super) drafted_bytes: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    newest: BTreeMap<MachineId, SnapshotMeta>,
    /// The machines that may have an index file.
    indexed: BTreeSet<MachineId>,
    /// Machines with the index of an earlier snapshot, which could not be removed.
    stale_indexes: BTreeSet<MachineId>,
    /// The machines that cannot start from their files.
    unusable: BTreeSet<MachineId>,
    /// A file of each machine that the last search did not find in the directory.
    deleted: Vec<(MachineId, PathBuf)>,
    received: BTreeMap<(MachineId, NodeId), ReceivedSnapshot>,
    /// What had come when the node went down.
    left: BTreeMap<MachineId, Partial>,
    /// Why the last attempt to write a machine's snapshot failed, if it did.
    unwritten: BTreeMap<MachineId, io::ErrorKind>,
    parts: u64,
    /// Whether the node goes down: what has come is left for its next start.
    ending: bool,
}

/// A whole snapshot that has come from a peer.
#[derive(Clone, Debug)]
pub(super) struct ReceivedSnapshot {
    pub(super) path: PathBuf,
    pub(super) meta: SnapshotMeta,
}

impl SnapshotInventory {
    /// The directory, in which `whole` snapshots were found, and the beginnings of others in `left`.
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        worker: Arc<dyn Worker>,
        SnapshotSurvey { whole, partial: left, indexed, runs, lost, unusable, .. }: SnapshotSurvey,
        metrics: &Metrics,
    ) -> Self {
        let parts = left.values().map(|partial| partial.number).max().unwrap_or(0);
        Self {
            disk,
            workers: SnapshotWorkers::new(worker),
            bytes: metrics.counter("synod_snapshot_bytes", "Bytes of snapshots written"),
            damaged: metrics.counter("synod_snapshot_corruptions", "Snapshots found damaged"),
            lost_at_start: lost,
            turns: Semaphore::new(SENT_AT_ONCE),
            runs: RunLists::new(&runs),
            placing: Mutex::default(),
            is_closed: AtomicBool::default(),
            drafted_bytes: AtomicU64::default(),
            state: Mutex::new(State { newest: whole, indexed, unusable, left, parts, ..State::default() }),
        }
    }

    /// Runs a job of a transfer, which waits for no merge.
    pub(super) fn submit_transfer(&self, job: Box<dyn FnOnce() + Send>) {
        self.workers.submit(SnapshotLane::Transfers, job);
    }

    /// Writes a snapshot and puts it in the machine's place.
    pub(super) fn take(
        self: &Arc<Self>,
        lane: SnapshotLane,
        machine: MachineId,
        meta: SnapshotMeta,
        frozen: impl FnOnce(&mut dyn io::Write) -> io::Result<()>,
        read_back: Option<ReadBack>,
        done: impl FnOnce(Result<(SnapshotMeta, u64), SnapshotFault>) + Send + 'static,
    ) {
        if let Err(fault) = self.check_newer(machine, &meta) {
            return done(Err(fault));
        }
        let (path, name) = (self.draft(machine), RunName::whole(machine, meta.index));
        let written = || {
            let file = self.disk.open(&path, true)?;
            let mut writer = SnapshotWriter::begin(&*file, machine, &meta, SYNC_STEP)?;
            frozen(&mut writer)?;
            let length = writer.finish(meta.clone())?;
            file.sync()?;
            Ok(length)
        };
        let written = written().map_err(SnapshotFault::io("write", &path));
        let verified = written.and_then(|length| {
            self.bytes.inc_by(length);
            let read = read_back.map(|it| self.read_back(name, &meta, &path, it)).transpose()?;
            Ok((length, read.unzip()))
        });
        let inventory = Arc::clone(self);
        self.workers.conclude_job(
            lane,
            Box::new(move || {
                let placed = verified.and_then(|(length, (index, then))| {
                    inventory.place(machine, &path, &meta, index.flatten())?;
                    then.into_iter().for_each(|then| then());
                    Ok((meta, length))
                });
                inventory.note(machine, placed.as_ref().err());
                done(placed.inspect_err(|_| inventory.remove_part(&path)));
            }),
        );
    }

    pub(super) fn read_back(
        &self,
        name: RunName,
        meta: &SnapshotMeta,
        path: &Path,
        read_back: ReadBack,
    ) -> Result<(Option<NewIndex>, OnPlaced), SnapshotFault> {
        let cursor = Cursor::open_uncached(&*self.disk, path)?.named(name.path());
        let mut content = SnapshotContent::new((name, meta.clone()), cursor, None, self.damaged.clone());
        content.is_in_doubt = self.runs.with(name.machine, |list| list.is_in_doubt.clone());
        let then = read_back(&mut content);
        self.runs.note_source(name.machine, content.source.take());
        let index = content.finish().inspect_err(|fault| self.count(fault))?;
        let then = then.map_err(SnapshotFault::io("read back", path))?;
        Ok((index, then))
    }

    /// Opens the machine's snapshot and runs, each with its index if that fits.
    pub(super) fn content(&self, machine: MachineId) -> Result<SnapshotContent, SnapshotFault> {
        let _placing = self.placing.lock();
        // A merge would change the files without telling the state that opens them now.
        self.runs.with(machine, |list| list.cancel());
        let open = |name: RunName, cursor: Cursor| -> Result<SnapshotContent, SnapshotFault> {
            let manifest = cursor.manifest()?;
            let stored = read_index(&*self.disk, &name.index_path(), &manifest);
            let mut content =
                SnapshotContent::new((name, manifest.meta), cursor, stored, self.damaged.clone());
            content.is_in_doubt = self.runs.with(machine, |list| list.is_in_doubt.clone());
            Ok(content)
        };
        let (cursor, meta) = self.cursor(machine)?;
        let (mut newest, mut older) = (open(RunName::whole(machine, meta.index), cursor)?, Vec::new());
        for run in self.runs.of(machine).into_iter().filter(|run| run.last > meta.index) {
            older.push(std::mem::replace(&mut newest, open(run, Cursor::open(&*self.disk, &run.path())?)?));
        }
        newest.older = older;
        Ok(newest)
    }

    /// The name of a new file is durable once the directory is synced.
    pub(super) fn store_index(&self, name: RunName, index: Option<NewIndex>) -> Result<(), SnapshotFault> {
        let (Some((manifest, file, index)), path) = (index, name.index_path()) else { return Ok(()) };
        self.state.lock().indexed.insert(name.machine);
        write_index(&*self.disk, &path, (&manifest, &file.pages, &index))
            .map_err(SnapshotFault::io("write", &path))?;
        if name.is_whole() {
            self.state.lock().stale_indexes.remove(&name.machine);
        }
        Ok(())
    }

    /// Removes an outdated index, because it may name erased records.
    pub(super) fn remove_index(&self, machine: MachineId) {
        if self.disk.remove(&index_path(machine)).is_err_and(|it| it.kind() != io::ErrorKind::NotFound) {
            self.state.lock().stale_indexes.insert(machine);
        } else {
            self.state.lock().stale_indexes.remove(&machine);
        }
    }

    pub(super) fn has_stale_index(&self, machine: MachineId) -> bool {
        self.state.lock().stale_indexes.contains(&machine)
    }

    pub(super) fn is_indexed(&self, machine: MachineId) -> bool {
        self.state.lock().indexed.contains(&machine)
    }

    /// Reads a received snapshot back, if it is to replace one with an index.
    pub(super) fn verify_received(&self, machine: MachineId, path: &Path) -> Result<(), SnapshotFault> {
        if !self.is_indexed(machine) {
            return Ok(());
        }
        Cursor::open_uncached(&*self.disk, path)
            .and_then(Cursor::verify)
            .inspect_err(|fault| self.count(fault))
    }

    pub(super) fn is_unusable(&self, machine: MachineId) -> bool {
        self.state.lock().unusable.contains(&machine)
    }

    pub(super) fn note_unusable(&self, machine: MachineId) {
        self.state.lock().unusable.insert(machine);
    }

    /// Compares the directory with the files that are in use.
    pub(super) fn find_deleted(&self) {
        let Some(_placing) = self.placing.try_lock() else { return };
        let (mut deleted, all) = (Vec::new(), self.all());
        if !all.is_empty() {
            let Ok(names) = list_names(&*self.disk) else { return };
            for (machine, _) in all {
                let mut paths =
                    self.runs.of(machine).into_iter().map(RunName::path).chain([snapshot_path(machine)]);
                deleted.extend(paths.find(|path| !is_listed(&names, path)).map(|path| (machine, path)));
            }
        }
        self.state.lock().deleted = deleted;
    }

    pub(super) fn deleted(&self) -> Vec<(MachineId, PathBuf)> {
        self.state.lock().deleted.clone()
    }

    /// Keeps the machine's snapshot and runs under other names, if it has any.
    pub(super) fn set_aside(&self, machine: MachineId) -> Result<(), SnapshotFault> {
        let _placing = self.placing.lock();
        if self.newest(machine).is_some() || self.is_unusable(machine) {
            let path = set_aside(&*self.disk, machine)?;
            self.state.lock().newest.remove(&machine);
            self.state.lock().unusable.remove(&machine);
            tracing::warn!(?machine, ?path, "a damaged snapshot is set aside with its runs");
        }
        Ok(())
    }

    /// Notes how an attempt to write a machine's snapshot ended. A cause that stays is logged once.
    pub(super) fn note(&self, machine: MachineId, fault: Option<&SnapshotFault>) {
        let unwritten = &mut self.state.lock().unwritten;
        let Some(fault) = fault else {
            unwritten.remove(&machine);
            return;
        };
        let cause =
            if let SnapshotFault::Io { source, .. } = fault { source.kind() } else { io::ErrorKind::Other };
        if unwritten.insert(machine, cause) == Some(cause) {
            tracing::debug!(?machine, %fault, "a snapshot was not written");
        } else {
            tracing::warn!(?machine, %fault, "a snapshot was not written; further attempts for the same cause are not logged");
        }
    }

    /// Whether the last attempt to write a machine's snapshot failed because the disk is full.
    pub(super) fn lacks_room(&self, machine: MachineId) -> bool {
        let cause = self.state.lock().unwritten.get(&machine).copied();
        matches!(cause, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    }

    /// Puts a whole, synced file in the machine's place, durably.
    pub(super) fn place(
        &self,
        machine: MachineId,
        part: &Path,
        meta: &SnapshotMeta,
        index: Option<NewIndex>,
    ) -> Result<(), SnapshotFault> {
        let _placing = self.placing.lock();
        self.check_newer(machine, meta)?;
        // The old index must not stay, because it may name erased records.
        self.store_index(RunName::whole(machine, meta.index), index)?;
        self.runs.rename(&*self.disk, part, RunName::whole(machine, meta.index))?;
        self.advance(machine, meta);
        self.runs.clear(&*self.disk, machine);
        self.state.lock().deleted.retain(|(whose, _)| *whose != machine);
        Ok(())
    }

    /// A file with this end is durable.
    pub(super) fn advance(&self, machine: MachineId, meta: &SnapshotMeta) {
        if self.check_newer(machine, meta).is_ok() {
            self.state.lock().newest.insert(machine, meta.clone());
        }
    }

    /// Removes the machine's snapshot, if there is one, durably, and what was on its way to become one.
    pub(super) fn remove(&self, machine: MachineId) -> Result<(), SnapshotFault> {
        if self.is_unusable(machine) {
            self.set_aside(machine)?;
        }
        let _placing = self.placing.lock();
        self.runs.clear(&*self.disk, machine);
        for part in self.take_parts(machine) {
            self.remove_part(&part);
        }
        if self.state.lock().indexed.remove(&machine) {
            self.remove_index(machine);
        }
        if self.state.lock().newest.remove(&machine).is_none() {
            return Ok(());
        }
        let path = snapshot_path(machine);
        self.disk.remove(&path).map_err(SnapshotFault::io("remove", &path))?;
        sync_names(&*self.disk)
    }

    /// Opens the machine's whole snapshot, without the runs that follow it.
    pub(super) fn cursor(&self, machine: MachineId) -> Result<(Cursor, SnapshotMeta), SnapshotFault> {
        if self.newest(machine).is_none() {
            return Err(SnapshotFault::Missing);
        }
        let opened = Cursor::open(&*self.disk, &snapshot_path(machine))
            .and_then(|cursor| cursor.manifest().map(|manifest| (cursor, manifest.meta)));
        opened.inspect_err(|fault| self.count(fault))
    }

    /// Counts what was found damaged.
    pub(super) fn count(&self, fault: &SnapshotFault) {
        if matches!(fault, SnapshotFault::Damaged { .. } | SnapshotFault::DamagedChunk { .. }) {
            self.damaged.inc();
        }
    }

    pub(super) fn newest(&self, machine: MachineId) -> Option<SnapshotMeta> {
        self.state.lock().newest.get(&machine).cloned()
    }

    /// All machines' newest snapshots.
    pub(super) fn all(&self) -> Vec<(MachineId, SnapshotMeta)> {
        self.state.lock().newest.iter().map(|(&machine, meta)| (machine, meta.clone())).collect()
    }

    /// A name that is not used by any other file, for what comes from a peer.
    pub(super) fn part(&self, machine: MachineId) -> PathBuf {
        self.fresh(machine, "part")
    }

    /// The same for what this node writes of its own state, which nobody else can go on with.
    pub(super) fn draft(&self, machine: MachineId) -> PathBuf {
        self.fresh(machine, "draft")
    }

    fn fresh(&self, machine: MachineId, extension: &str) -> PathBuf {
        let mut state = self.state.lock();
        state.parts += 1;
        directory().join(format!("{:016x}-{}.{extension}", machine.0, state.parts))
    }

    /// Removes a file that will not become a snapshot.
    pub(super) fn remove_part(&self, path: &Path) {
        // It was never made, or it is in the way of nobody and goes when the node starts the next time.
        let _ = self.disk.remove(path);
    }

    /// Keeps what came from a peer until it is installed or dropped; gives what it replaces.
    pub(super) fn keep(
        &self,
        machine: MachineId,
        from: NodeId,
        received: ReceivedSnapshot,
    ) -> Option<ReceivedSnapshot> {
        self.state.lock().received.insert((machine, from), received)
    }

    /// Takes what had come of a snapshot when the node went down.
    pub(super) fn take_left(&self, machine: MachineId) -> Option<Partial> {
        self.state.lock().left.remove(&machine)
    }

    /// The machines of which something had come.
    pub(super) fn left(&self) -> Vec<MachineId> {
        self.state.lock().left.keys().copied().collect()
    }

    /// The node goes down.
    pub(super) fn end(&self) {
        self.state.lock().ending = true;
    }

    /// Whether the node goes down.
    pub(super) fn is_ending(&self) -> bool {
        self.state.lock().ending
    }

    /// Takes what came from a peer.
    pub(super) fn take_received(&self, machine: MachineId, from: NodeId) -> Option<ReceivedSnapshot> {
        self.state.lock().received.remove(&(machine, from))
    }

    /// Takes all that came for a machine and was not put in its place.
    fn take_parts(&self, machine: MachineId) -> Vec<PathBuf> {
        let mut state = self.state.lock();
        let left = state.left.remove(&machine).map(|partial| partial.path);
        let received = state.received.extract_if(.., |(whose, _), _| *whose == machine);
        received.map(|(_, received)| received.path).chain(left).collect()
    }

    fn check_newer(&self, machine: MachineId, meta: &SnapshotMeta) -> Result<(), SnapshotFault> {
        match self.newest(machine) {
            Some(newest) if newest.index >= meta.index => {
                Err(SnapshotFault::Outdated { newest: newest.index })
            }
            Some(_) | None => Ok(()),
        }
    }
}
