//! A temporary store for a command that runs without a node. Each call blocks until its work is done.

use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use synod_protocols::log::SnapshotMeta;
use synod_telemetry::Metrics;
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::backup::FileReader;
use crate::disk::Disk;
use crate::log_options::{DamagedLog, LogOptions};
use crate::snapshot::{OnWritten, Snapshots};
use crate::start::OpenStore;
use crate::store::Store;
use crate::worker::Worker;

pub struct ScratchStore {
    pub disk: Arc<dyn Disk>,
    store: Store,
}

/// Runs each job on the calling thread.
struct InlineWorker;

impl ScratchStore {
    /// `disk` is empty.
    pub fn open(disk: Arc<dyn Disk>) -> io::Result<Self> {
        let request = OpenStore {
            disk: disk.clone(),
            log_worker: Arc::new(InlineWorker),
            snapshot_worker: Arc::new(InlineWorker),
            // The log stays empty, so it needs no large segment.
            options: LogOptions::sim(),
            damaged: DamagedLog::Refuse,
            seed: 1,
            metrics: Metrics::default(),
        };
        let (sender, mut result) = oneshot::channel();
        Store::open(request, move |opened| drop(sender.send(opened)));
        let opened = result.try_recv().map_err(io::Error::other)?;
        Ok(Self { disk, store: opened.map_err(io::Error::other)?.0 })
    }

    /// Their jobs are done when the call returns.
    pub fn snapshots(&self) -> &Snapshots {
        self.store.snapshots()
    }

    /// Runs a job that writes a snapshot or a run, and gives its result.
    pub fn write(&self, job: impl FnOnce(&Snapshots, OnWritten)) -> io::Result<()> {
        let (sender, mut result) = oneshot::channel();
        job(self.snapshots(), Box::new(move |written| drop(sender.send(written))));
        result.try_recv().map_err(io::Error::other)?.map(drop).map_err(io::Error::other)
    }

    /// Stores the snapshot of a machine that has none.
    pub fn put(&self, machine: MachineId, meta: SnapshotMeta, state: &mut dyn Read) -> io::Result<()> {
        self.write(|snapshots, done| snapshots.take_at_once(machine, meta, state, done))
    }

    /// Deletes the snapshot and the runs of a machine.
    pub fn remove(&self, machine: MachineId) -> io::Result<()> {
        self.snapshots().remove_at_once(machine).map_err(io::Error::other)
    }

    /// Reads a file beside the store.
    pub fn read(&self, path: &Path) -> io::Result<impl Read + use<>> {
        Ok(BufReader::new(FileReader::new(self.disk.open(path, false)?)))
    }
}

impl Worker for InlineWorker {
    fn submit(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
}
