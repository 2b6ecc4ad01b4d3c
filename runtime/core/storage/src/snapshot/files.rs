//! The snapshots of a node's machines: one whole file per machine, its runs, and what is on its way to become one.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use synod_protocols::NodeId;
use synod_protocols::log::SnapshotMeta;
use synod_telemetry::Metrics;
use synod_wire::address::MachineId;
use tokio::sync::SemaphorePermit;

use crate::disk::Disk;
use crate::log::Log;
use crate::log_options::Write;
use crate::snapshot::body::SnapshotBody;
use crate::snapshot::content::{ReadBack, SnapshotContent};
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::format::SnapshotFrame;
use crate::snapshot::inventory::SnapshotInventory;
use crate::snapshot::names::{directory, path_after, snapshot_path};
use crate::snapshot::reader::SnapshotReader;
use crate::snapshot::receiver::SnapshotReceiver;
use crate::snapshot::survey::SnapshotSurvey;
use crate::snapshot::workers::SnapshotLane;
use crate::worker::Worker;

/// The snapshots of a node; clones share them. Nothing here blocks: all `done`s run on a worker of the snapshots,
/// unless said otherwise.
#[derive(Clone)]
pub struct Snapshots {
    pub(super) inventory: Arc<SnapshotInventory>,
    log: Log,
}

impl Snapshots {
    /// The snapshots that were found, and those to come.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        worker: Arc<dyn Worker>,
        log: Log,
        found: SnapshotSurvey,
        metrics: &Metrics,
    ) -> Self {
        let inventory = Arc::new(SnapshotInventory::new(disk, worker, found, metrics));
        inventory.damaged.inc_by(inventory.lost_at_start.len() as u64);
        Self { inventory, log }
    }

    /// Gives transfers a worker of their own. Call it once, before the first job.
    pub fn set_transfer_worker(&self, worker: Arc<dyn Worker>) {
        assert!(self.inventory.workers.transfers.set(worker).is_ok(), "transfers have one worker");
    }

    /// All machines' newest snapshots.
    pub(crate) fn all(&self) -> Vec<(MachineId, SnapshotMeta)> {
        self.inventory.all()
    }

    /// Writes a snapshot of what `frozen` says; durable when `done` runs with the number of its bytes, and the older one is gone then.
    ///
    /// # Errors
    /// [`SnapshotFault`] is given to `done`; the older one is still there.
    pub fn take(
        &self,
        machine: MachineId,
        meta: SnapshotMeta,
        frozen: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
        done: impl FnOnce(Result<(SnapshotMeta, u64), SnapshotFault>) + Send + 'static,
    ) {
        self.take_checked(machine, meta, frozen, None, done);
    }

    /// The same. With `read_back`, the new one replaces the older one only if all of it reads back.
    pub fn take_checked(
        &self,
        machine: MachineId,
        meta: SnapshotMeta,
        frozen: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
        read_back: Option<ReadBack>,
        done: impl FnOnce(Result<(SnapshotMeta, u64), SnapshotFault>) + Send + 'static,
    ) {
        let inventory = Arc::clone(&self.inventory);
        // Each backup needs a snapshot of the first map, so states in memory must not wait for a merge.
        let lane = if read_back.is_some() { SnapshotLane::Ordered } else { SnapshotLane::Transfers };
        let take = move || inventory.take(lane, machine, meta, frozen, read_back, done);
        self.inventory.workers.submit(lane, Box::new(take));
    }

    /// As [`Snapshots::take`], from a reader and on the calling thread.
    pub fn take_at_once(
        &self,
        machine: MachineId,
        meta: SnapshotMeta,
        state: &mut dyn io::Read,
        done: impl FnOnce(Result<(SnapshotMeta, u64), SnapshotFault>) + Send + 'static,
    ) {
        let copy = |out: &mut dyn io::Write| io::copy(state, out).map(drop);
        self.inventory.take(SnapshotLane::Ordered, machine, meta, copy, None, done);
    }

    /// What the newest durable snapshot of a machine says of itself.
    #[must_use]
    pub fn newest(&self, machine: MachineId) -> Option<SnapshotMeta> {
        self.inventory.newest(machine)
    }

    /// Names the file for lack of which a machine cannot start. Counts it, unless the node's start did.
    pub(crate) fn report_missing(&self, machine: MachineId) -> PathBuf {
        if let Some((_, path)) = self.inventory.lost_at_start.iter().find(|(whose, _)| *whose == machine) {
            return path.clone();
        }
        self.inventory.damaged.inc();
        // Only a machine with an index has runs.
        let newest = self.newest(machine).filter(|_| self.inventory.is_indexed(machine));
        newest.map_or_else(|| snapshot_path(machine), |meta| path_after(machine, meta.index))
    }

    /// Whether a machine cannot start, because a file that its log relies on is damaged or missing.
    pub fn is_unusable(&self, machine: MachineId) -> bool {
        self.inventory.is_unusable(machine)
    }

    /// Notes that a machine did not start because of its files. Erasing it then sets them aside.
    pub fn note_unusable(&self, machine: MachineId) {
        self.inventory.note_unusable(machine);
    }

    /// Begins a search for files that were deleted while they are in use. [`Snapshots::deleted`] has its result later.
    pub fn find_deleted(&self) {
        let inventory = Arc::clone(&self.inventory);
        self.inventory.submit_transfer(Box::new(move || inventory.find_deleted()));
    }

    /// One such file of each machine that has any.
    pub fn deleted(&self) -> Vec<(MachineId, PathBuf)> {
        self.inventory.deleted()
    }

    /// Whether a machine has a snapshot, or the index of one that is gone.
    pub fn has_files(&self, machine: MachineId) -> bool {
        self.newest(machine).is_some() || self.inventory.is_indexed(machine)
    }

    /// Whether the index of an earlier snapshot, or a replaced run, could not be removed.
    pub fn has_stale_index(&self, machine: MachineId) -> bool {
        self.inventory.has_stale_index(machine) || self.inventory.runs.has_leftovers(machine)
    }

    /// Whether the last attempt to write a machine's snapshot failed because the disk is full.
    #[must_use]
    pub fn lacks_room(&self, machine: MachineId) -> bool {
        self.inventory.lacks_room(machine)
    }

    /// Completes when another snapshot may be sent, which ends when what this gives is dropped.
    pub async fn turn(&self) -> SemaphorePermit<'_> {
        self.inventory.turns.acquire().await.expect("nobody closes it")
    }

    /// Opens the newest snapshot for sending it to a peer.
    ///
    /// # Errors
    /// There is none, or it is damaged.
    pub async fn read(&self, machine: MachineId) -> Result<SnapshotReader, SnapshotFault> {
        SnapshotReader::open(Arc::clone(&self.inventory), machine).await
    }

    /// Begins to receive a snapshot from a peer.
    #[must_use]
    pub fn receive(&self, machine: MachineId, from: NodeId) -> SnapshotReceiver {
        SnapshotReceiver::new(Arc::clone(&self.inventory), machine, from)
    }

    /// What had come of a machine's snapshot when the node went down, once: its rest may come from any peer that has the same one.
    #[must_use]
    pub fn left(&self, machine: MachineId) -> Option<SnapshotReceiver> {
        let partial = self.inventory.take_left(machine)?;
        Some(SnapshotReceiver::resumed(Arc::clone(&self.inventory), machine, partial))
    }

    /// Removes what had come of a machine's snapshot when the node went down, before any later ordered job.
    pub fn drop_left(&self, machine: MachineId) {
        let snapshots = self.clone();
        self.submit(move || snapshots.forget_left(|it| it == machine));
    }

    /// Removes what had come of the snapshots of those machines, blocking.
    pub(crate) fn forget_left(&self, of: impl Fn(MachineId) -> bool) {
        for machine in self.inventory.left().into_iter().filter(|machine| of(*machine)) {
            if let Some(partial) = self.inventory.take_left(machine) {
                self.inventory.remove_part(&partial.path);
            }
        }
    }

    /// The node goes down: what has come of snapshots stays, to be gone on with after its next start.
    pub fn leave(&self) {
        self.inventory.end();
    }

    /// Makes the snapshot received from `from` the machine's newest, then lets the log forget the entries up to its index: durable
    /// by itself and in the order of the machine's writes. Writes of the machine that come after it are held back by the
    /// caller until `done` runs, on either worker.
    ///
    /// # Errors
    /// [`SnapshotFault`] is given to `done`.
    pub fn install(
        &self,
        machine: MachineId,
        from: NodeId,
        meta: SnapshotMeta,
        done: impl FnOnce(Result<(), SnapshotFault>) + Send + 'static,
    ) {
        self.install_in(SnapshotLane::Ordered, machine, from, meta, done);
    }

    /// The same in the lane in which the machine's own snapshots are written.
    pub fn install_in(
        &self,
        lane: SnapshotLane,
        machine: MachineId,
        from: NodeId,
        meta: SnapshotMeta,
        done: impl FnOnce(Result<(), SnapshotFault>) + Send + 'static,
    ) {
        let (inventory, log) = (Arc::clone(&self.inventory), self.log.clone());
        // The empty batch lets the machine's earlier writes become durable before the snapshot does.
        self.log.write(Vec::new(), move |earlier| {
            if earlier.is_err() {
                return done(Err(SnapshotFault::LogFailed));
            }
            let workers = Arc::clone(&inventory.workers);
            let install = move || {
                if let Err(fault) = put_in_place(&inventory, machine, from, &meta) {
                    return done(Err(fault));
                }
                let forget = vec![(machine, vec![Write::Compact { upto: meta.index }])];
                log.write_patiently(forget, move |forgotten| {
                    done(forgotten.map_err(|_| SnapshotFault::LogFailed))
                });
            };
            workers.submit(lane, Box::new(install));
        });
    }

    /// Reads the newest snapshot whole, verified, for restoring the application from it.
    ///
    /// # Errors
    /// [`SnapshotFault`] is given to `done`; nothing changed.
    pub fn load(
        &self,
        machine: MachineId,
        done: impl FnOnce(Result<(SnapshotMeta, SnapshotBody), SnapshotFault>) + Send + 'static,
    ) {
        let inventory = Arc::clone(&self.inventory);
        self.inventory.submit_transfer(Box::new(move || {
            let loaded = load(&inventory, machine).inspect_err(|fault| inventory.count(fault));
            inventory.workers.conclude_job(SnapshotLane::Transfers, Box::new(move || done(loaded)));
        }));
    }

    /// Lets `read` go through the newest snapshot, and verifies all of it unless it has an index. Blocks, so call it in a [job](Snapshots::submit).
    pub fn stream<T>(
        &self,
        machine: MachineId,
        read: impl FnOnce(&SnapshotMeta, &mut SnapshotContent) -> T,
    ) -> Result<(SnapshotMeta, T), SnapshotFault> {
        let inventory = &self.inventory;
        let mut newest = inventory.content(machine)?;
        let meta = newest.meta.clone();
        let read = read(&meta, &mut newest);
        finish_reading(inventory, newest)?;
        Ok((meta, read))
    }

    /// Renames the snapshot of a machine that does not run, so that erasing the machine keeps it.
    pub async fn set_aside(&self, machine: MachineId) -> Result<(), SnapshotFault> {
        let (inventory, (done, renamed)) = (Arc::clone(&self.inventory), tokio::sync::oneshot::channel());
        self.submit(move || drop(done.send(inventory.set_aside(machine))));
        renamed.await.unwrap_or(Err(SnapshotFault::Stopped))
    }

    /// [`Disk::free_bytes`] between two snapshots, so that no draft counts as used. `None` also after the node's end.
    pub async fn free_bytes(&self) -> Option<u64> {
        let (inventory, (done, free)) = (Arc::clone(&self.inventory), tokio::sync::oneshot::channel());
        self.submit(move || {
            let drafted = inventory.drafted_bytes.load(Ordering::Relaxed);
            let _ = done.send(inventory.disk.free_bytes().map(|bytes| bytes.saturating_add(drafted)));
        });
        free.await.ok().flatten()
    }

    /// Runs a job after everything asked for before.
    pub fn submit(&self, job: impl FnOnce() + Send + 'static) {
        self.inventory.workers.submit(SnapshotLane::Ordered, Box::new(job));
    }

    /// Ends a [job](Snapshots::submit), as [`Worker::conclude_job`] does.
    pub fn conclude_job(&self, end: Box<dyn FnOnce() + Send>) {
        self.inventory.workers.conclude_job(SnapshotLane::Ordered, end);
    }

    /// Removes the newest snapshot of a machine, after everything asked for before.
    ///
    /// # Errors
    /// [`SnapshotFault`] is given to `done`; the snapshot may be there when the node starts again.
    pub(crate) fn remove(
        &self,
        machine: MachineId,
        done: impl FnOnce(Result<(), SnapshotFault>) + Send + 'static,
    ) {
        let inventory = Arc::clone(&self.inventory);
        self.submit(move || done(inventory.remove(machine)));
    }

    /// Removes the newest snapshot of a machine, blocking.
    pub(crate) fn remove_at_once(&self, machine: MachineId) -> Result<(), SnapshotFault> {
        self.inventory.remove(machine)
    }

    /// Forgets what was received from `from` and not installed.
    pub fn drop_received(&self, machine: MachineId, from: NodeId) {
        let inventory = Arc::clone(&self.inventory);
        // In the lane of transfers, or it could remove the peer's next snapshot.
        self.inventory.submit_transfer(Box::new(move || {
            if let Some(received) = inventory.take_received(machine, from) {
                inventory.remove_part(&received.path);
            }
        }));
    }
}

/// Verifies the files that had no index, and stores their new ones.
fn finish_reading(inventory: &SnapshotInventory, mut newest: SnapshotContent) -> Result<(), SnapshotFault> {
    inventory.runs.note_source(newest.name.machine, newest.source.take());
    for content in std::mem::take(&mut newest.older).into_iter().chain([newest]) {
        let (name, index) = (content.name, content.finish().inspect_err(|fault| inventory.count(fault))?);
        if index.is_some() {
            if inventory.store_index(name, index).is_err() && name.is_whole() {
                inventory.remove_index(name.machine);
            }
            // Without an index, the next start reads all of the file again.
            let _ = inventory.disk.sync_directory(directory());
        }
    }
    Ok(())
}

fn put_in_place(
    inventory: &SnapshotInventory,
    machine: MachineId,
    from: NodeId,
    meta: &SnapshotMeta,
) -> Result<(), SnapshotFault> {
    if inventory.newest(machine).as_ref() == Some(meta) {
        // By an earlier attempt, which failed later.
        return Ok(());
    }
    let received = inventory.take_received(machine, from).ok_or(SnapshotFault::Missing)?;
    let placed = if received.meta == *meta {
        inventory
            .verify_received(machine, &received.path)
            .and_then(|()| inventory.place(machine, &received.path, meta, None))
    } else {
        Err(SnapshotFault::Different)
    };
    placed.inspect_err(|fault| {
        if fault.may_pass() {
            inventory.keep(machine, from, received);
        } else {
            inventory.remove_part(&received.path);
        }
    })
}

fn load(
    inventory: &SnapshotInventory,
    machine: MachineId,
) -> Result<(SnapshotMeta, SnapshotBody), SnapshotFault> {
    if let Some(run) = inventory.runs.of(machine).first() {
        return Err(SnapshotFault::io("load", &run.path())(io::Error::other(
            "only its shard can read a run",
        )));
    }
    let (mut cursor, meta) = inventory.cursor(machine)?;
    let mut chunks = Vec::new();
    while let (_, SnapshotFrame::Chunk(chunk)) = cursor.next()? {
        chunks.push(chunk);
    }
    Ok((meta, SnapshotBody::new(chunks)))
}
