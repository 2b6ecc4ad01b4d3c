//! Writes a run, for a flush or a merge: draft, sync, read-back, index, rename, and removal of the runs that it replaces.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use synod_protocols::LogIndex;
use synod_protocols::log::SnapshotMeta;
use synod_wire::address::MachineId;

use crate::snapshot::content::{NewIndex, ReadBack};
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::files::Snapshots;
use crate::snapshot::inventory::SnapshotInventory;
use crate::snapshot::job_throttle::{JobPauses, JobThrottle};
use crate::snapshot::names::RunName;
use crate::snapshot::run_stream::RunStream;
use crate::snapshot::workers::{RUN_WORKERS, SnapshotLane};
use crate::snapshot::writer::SnapshotWriter;
use crate::worker::Worker;

/// A run is synced each time that this many bytes have been written.
const SYNC_STEP: u64 = 16 << 20;

type WriteContent = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;
/// Takes the run's description, and a size.
pub type OnWritten = Box<dyn FnOnce(Result<(SnapshotMeta, u64), SnapshotFault>) + Send>;

/// The stored runs to which a flush adds its changes.
#[derive(Clone, Copy)]
pub struct OlderRuns {
    pub last: LogIndex,
    pub bytes: u64,
}

struct RunDraft {
    inventory: Arc<SnapshotInventory>,
    name: RunName,
    meta: SnapshotMeta,
    permit: Weak<()>,
    /// Its part of the inventory's `drafted_bytes`.
    bytes: u64,
}

struct DraftWriter<'a> {
    draft: &'a mut RunDraft,
    writer: SnapshotWriter<'a>,
    throttle: &'a mut JobThrottle,
}

impl Snapshots {
    /// Gives flushes and merges workers of their own, unless they have them.
    pub fn start_run_workers(&self, start: &dyn Fn(&str) -> io::Result<Arc<dyn Worker>>) -> io::Result<()> {
        let workers = &self.inventory.workers.runs;
        if workers.get().is_none() {
            let started = [start(RUN_WORKERS[0])?, start(RUN_WORKERS[1])?, start(RUN_WORKERS[2])?];
            workers.get_or_init(|| started);
        }
        Ok(())
    }

    /// Those of flushes, and of merges.
    pub fn pauses(&self) -> &[Arc<JobPauses>; 2] {
        &self.inventory.workers.pauses
    }

    /// As [`Snapshots::take_checked`], but `write` gives only changes. `done` gets the size of all runs.
    pub fn flush(
        &self,
        machine: MachineId,
        (older, meta): (OlderRuns, SnapshotMeta),
        write: WriteContent,
        read_back: ReadBack,
        done: OnWritten,
    ) {
        let inventory = Arc::clone(&self.inventory);
        let done: OnWritten = Box::new(move |result| {
            inventory.note(machine, result.as_ref().err());
            done(result.map(|(meta, bytes)| (meta, older.bytes + bytes)));
        });
        RunDraft::new(self, machine, older.last, meta).submit(SnapshotLane::Flushes, write, read_back, done);
    }

    /// Replaces adjacent runs by one. `done` gets [`SnapshotFault::Different`] if they are no longer the machine's.
    pub fn merge(
        &self,
        lane: SnapshotLane,
        machine: MachineId,
        RunStream { after, meta, open, .. }: RunStream,
        read_back: ReadBack,
        done: OnWritten,
    ) {
        let write: WriteContent = Box::new(move |out| {
            let mut pieces = open()?;
            while let Some(piece) = pieces()? {
                out.write_all(&piece)?;
                out.flush()?;
            }
            Ok(())
        });
        RunDraft::new(self, machine, after, meta).submit(lane, write, read_back, done);
    }

    /// After this, no merge changes a name on the disk. Blocks.
    pub(crate) fn end_merges(&self) {
        let _placing = self.inventory.placing.lock();
        self.inventory.is_closed.store(true, Ordering::Relaxed);
    }
}

impl RunDraft {
    fn new(snapshots: &Snapshots, machine: MachineId, after: LogIndex, meta: SnapshotMeta) -> Self {
        let (inventory, name) =
            (Arc::clone(&snapshots.inventory), RunName { machine, after, last: meta.index });
        let permit = inventory.runs.with(machine, |list| list.permit());
        Self { inventory, name, meta, permit, bytes: 0 }
    }

    fn submit(mut self, lane: SnapshotLane, write: WriteContent, read_back: ReadBack, done: OnWritten) {
        let workers = Arc::clone(&self.inventory.workers);
        let lane = workers.present_lane(lane);
        let job = move || {
            let (inventory, path) = (Arc::clone(&self.inventory), self.inventory.draft(self.name.machine));
            // A panic must not leave a draft for each attempt, or Raft waiting for its flush.
            let attempt = catch_unwind(AssertUnwindSafe(|| -> Result<_, SnapshotFault> {
                let mut throttle = inventory.workers.throttle(lane);
                throttle.pause();
                let length =
                    self.write(&path, write, &mut throttle).map_err(SnapshotFault::io("write", &path))?;
                inventory.bytes.inc_by(length);
                let read_back: ReadBack = Box::new(move |content| {
                    content.throttle = throttle;
                    read_back(content)
                });
                inventory.read_back(self.name, &self.meta, &path, read_back).map(|read| (length, read))
            }));
            let verified = attempt
                .unwrap_or_else(|_| Err(SnapshotFault::io("write", &path)(io::Error::other("it panicked"))));
            let conclude = move || {
                let verified = verified.map_err(|fault| self.check().err().unwrap_or(fault));
                let placed = verified.and_then(|(length, (index, then))| {
                    self.place(&path, index)?;
                    then();
                    Ok((self.meta.clone(), length))
                });
                if placed.is_err() && !self.inventory.is_closed.load(Ordering::Relaxed) {
                    self.inventory.remove_part(&path);
                }
                drop(self);
                done(placed);
            };
            inventory.workers.conclude_job(lane, Box::new(conclude));
        };
        workers.submit(lane, Box::new(job));
    }

    fn write(&mut self, path: &Path, write: WriteContent, throttle: &mut JobThrottle) -> io::Result<u64> {
        self.check().map_err(io::Error::other)?;
        let (file, meta) = (self.inventory.disk.open(path, true)?, self.meta.clone());
        let writer = SnapshotWriter::begin(&*file, self.name.machine, &meta, SYNC_STEP)?;
        let mut out = DraftWriter { draft: self, writer, throttle };
        write(&mut out)?;
        let length = out.writer.finish(meta)?;
        file.sync()?;
        Ok(length)
    }

    fn place(&self, path: &Path, index: Option<NewIndex>) -> Result<(), SnapshotFault> {
        let (inventory, machine) = (&*self.inventory, self.name.machine);
        let (disk, _placing) = (&*inventory.disk, inventory.placing.lock());
        self.check()?;
        let placed = inventory
            .store_index(self.name, index)
            .and_then(|()| inventory.runs.rename(disk, path, self.name));
        placed.inspect_err(|_| inventory.runs.with(machine, |list| list.has_leftovers = true))?;
        inventory.runs.with(machine, |list| list.insert(self.name));
        inventory.advance(machine, &self.meta);
        inventory.runs.remove_leftovers(disk, machine);
        Ok(())
    }

    /// Fails if the machine's files were replaced, removed or opened anew.
    fn check(&self) -> Result<(), SnapshotFault> {
        let (inventory, machine) = (&*self.inventory, self.name.machine);
        let is_allowed = self.permit.strong_count() > 0 && !inventory.is_closed.load(Ordering::Relaxed);
        let fits =
            |newest: SnapshotMeta| inventory.runs.with(machine, |list| list.fits(self.name, newest.index));
        let is_wanted = is_allowed && inventory.newest(machine).is_some_and(fits);
        if is_wanted { Ok(()) } else { Err(SnapshotFault::Different) }
    }
}

impl Drop for RunDraft {
    fn drop(&mut self) {
        self.inventory.drafted_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Write for DraftWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.throttle.pause();
        let length = self.writer.write(bytes)?;
        self.draft.bytes += length as u64;
        self.draft.inventory.drafted_bytes.fetch_add(length as u64, Ordering::Relaxed);
        Ok(length)
    }

    /// Ends a run that was cancelled.
    fn flush(&mut self) -> io::Result<()> {
        self.throttle.pause();
        self.draft.check().map_err(io::Error::other)
    }
}
