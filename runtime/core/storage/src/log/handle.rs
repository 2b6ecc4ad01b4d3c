//! The handle to a log: callers on any thread queue their batches, one job at a time commits all that is queued.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{LogIndex, StoreId};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::log::fault::{LogFailure, ReadFault, WriteFault};
use crate::log::shared::{CommitBatch, SharedLog};
use crate::log::startup::open::OpenedLog;
use crate::log_options::{OpenReport, RecoveredLog, Write};
use crate::worker::Worker;

/// A log that is open; clones share it. Nothing here blocks.
#[derive(Clone)]
pub struct Log {
    shared: Arc<SharedLog>,
}

impl Log {
    /// The handle of a log that was opened, and what was found.
    pub(crate) fn new(worker: Arc<dyn Worker>, mut opened: OpenedLog) -> (Self, OpenReport) {
        let report = std::mem::take(&mut opened.report);
        (Self { shared: Arc::new(SharedLog::new(worker, opened)) }, report)
    }

    /// How far the log says that snapshots reach, of the machines found and not handed over.
    pub(crate) fn compacted(&self) -> BTreeMap<MachineId, LogIndex> {
        let recovered = self.shared.recovered.lock();
        let relying = recovered.iter().filter(|(_, log)| log.relies_on_snapshot());
        relying.map(|(&machine, log)| (machine, log.compacted)).collect_map()
    }

    /// The keys of a machine's cells as the opening found them. It may be recovered afterwards.
    pub(crate) fn cell_keys(&self, machine: MachineId) -> Vec<u64> {
        let recovered = self.shared.recovered.lock();
        let cells = recovered.get(&machine).map(|log| log.cells.iter().map(|(key, _)| *key));
        cells.into_iter().flatten().collect()
    }

    /// Appends the batch in order after all earlier ones and makes it durable; `done` runs on the worker then. After the log
    /// has failed, `done` runs before this returns.
    ///
    /// # Errors
    /// [`WriteFault`] is given to `done`.
    pub fn write(
        &self,
        batch: Vec<(MachineId, Vec<Write>)>,
        done: impl FnOnce(Result<(), WriteFault>) + Send + 'static,
    ) {
        self.shared.queue(CommitBatch::new(batch, false, Box::new(done)));
    }

    /// As [`Log::write`], but where there is no room the batch waits for it. For what only forgets, and so makes room itself.
    ///
    /// # Errors
    /// [`WriteFault`] is given to `done`, never for want of space.
    pub fn write_patiently(
        &self,
        batch: Vec<(MachineId, Vec<Write>)>,
        done: impl FnOnce(Result<(), WriteFault>) + Send + 'static,
    ) {
        self.shared.queue(CommitBatch::new(batch, true, Box::new(done)));
    }

    /// Reads the entries `from..=to` back, at least one and no more once `max_bytes` are reached; none when the log no longer
    /// holds `from`. Sees what was durable when it ran; `done` runs on the worker.
    ///
    /// # Errors
    /// [`ReadFault`] is given to `done`; it is the end of the log, as a failed write is.
    pub fn read(
        &self,
        machine: MachineId,
        from: LogIndex,
        to: LogIndex,
        max_bytes: usize,
        done: impl FnOnce(Result<Vec<(LogIndex, Bytes)>, ReadFault>) + Send + 'static,
    ) {
        self.shared.submit(move |shared| done(shared.read(machine, from, to, max_bytes)));
    }

    /// Hands over what the log held of a machine when it was opened. A second call finds nothing.
    #[must_use]
    pub fn recover(&self, machine: MachineId) -> RecoveredLog {
        let mut recovered = self.shared.recovered.lock();
        recovered.remove(&machine).unwrap_or_default()
    }

    /// Lets [`Log::recover`] hand over a machine that was written after the log was opened.
    pub fn add_recovered(&self, machine: MachineId, found: RecoveredLog) {
        self.shared.recovered.lock().insert(machine, found);
    }

    /// Lets [`Log::recover`] hand over the entries that a machine has now, and no cells. `done` runs on the worker.
    pub fn find_again(&self, machine: MachineId, done: impl FnOnce() + Send + 'static) {
        self.shared.submit(move |shared| {
            let found = shared.extent(machine);
            shared.recovered.lock().insert(machine, found);
            done();
        });
    }

    /// Finds where the entries of a machine begin and end now, and hands nothing over. `done` runs on the worker.
    pub fn extent(&self, machine: MachineId, done: impl FnOnce(RecoveredLog) + Send + 'static) {
        self.shared.submit(move |shared| done(shared.extent(machine)));
    }

    /// Looks for a segment that was deleted while it is in use. `done` runs on the worker.
    pub fn find_deleted(&self, done: impl FnOnce(Option<PathBuf>) + Send + 'static) {
        self.shared.submit(move |shared| done(shared.deleted_segment()));
    }

    /// The last entry found of a machine that was not handed over, or the last one compacted away.
    pub(crate) fn recovered_last(&self, machine: MachineId) -> LogIndex {
        let recovered = self.shared.recovered.lock();
        recovered.get(&machine).map_or(LogIndex::ZERO, |log| log.last)
    }

    /// The machines of which something was found and not handed over, in order.
    #[must_use]
    pub fn recoverable(&self) -> Vec<MachineId> {
        let recovered = self.shared.recovered.lock();
        recovered.keys().copied().collect()
    }

    /// The log's own name.
    #[must_use]
    pub fn store_id(&self) -> StoreId {
        self.shared.store
    }

    /// The size of the largest record that fits into a segment.
    pub fn record_bytes_max(&self) -> usize {
        usize::try_from(self.shared.record_bytes_max).unwrap_or(usize::MAX)
    }

    /// The log in whose place this one is, because that one was damaged; zero when its name could not be read, `None` when this
    /// log is in the place of none. What the other one had promised this one does not know: its machines may not vote nor lead
    /// until the configuration names this one.
    #[must_use]
    pub fn replaces(&self) -> Option<StoreId> {
        self.shared.replaces
    }

    /// Lets `subscriber` hear whether there is room for entries: the present state before this returns, then every change, on the worker.
    pub fn on_space(&self, subscriber: impl FnMut(bool) + Send + 'static) {
        self.shared.subscribe(Box::new(subscriber));
    }

    /// Begins a new segment, and moves the live records out of all earlier ones. Gives its number, or `None` if the disk is full or fails.
    pub async fn retire_segments(&self) -> Option<u64> {
        let (done, number) = oneshot::channel();
        self.shared.submit(move |shared| _ = done.send(shared.retire_segments()));
        number.await.ok()?
    }

    /// All segments before this one are removed.
    pub async fn oldest_segment(&self) -> Option<u64> {
        let (done, number) = oneshot::channel();
        self.shared.submit(move |shared| _ = done.send(shared.oldest_segment()));
        number.await.ok()?
    }

    /// Writes and syncs a file beside the log, after all earlier jobs. `None` if the log has ended.
    pub async fn probe_disk(&self) -> Option<std::io::Result<()>> {
        let (done, result) = oneshot::channel();
        self.shared.submit(|shared| shared.continue_with_sync(|shared| _ = done.send(shared.probe_disk())));
        result.await.ok()?
    }

    /// How long recent syncs took with their writes, or the age of the running one if that is greater.
    pub fn sync_time(&self) -> Duration {
        self.shared.sync_time.lock().value()
    }

    /// Completes when the log has failed for good; never, when it is closed before.
    pub fn failed(&self) -> impl Future<Output = LogFailure> + Send + use<> {
        let mut failure = self.shared.failure();
        async move {
            loop {
                if let Some(failure) = &*failure.borrow_and_update() {
                    return failure.clone();
                }
                if failure.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        }
    }

    /// Tries again to reserve room if the last attempt failed; a commit does so by itself.
    pub fn probe_space(&self) {
        self.shared.tend_soon();
    }

    /// Makes the position up to which the log is durable itself durable, after all earlier batches, accepts nothing any more and
    /// gives the disk back, whatever handles there still are; `done` runs on the worker then. For an orderly end.
    ///
    /// # Errors
    /// [`WriteFault::Failed`] is given to `done`.
    pub fn close(&self, done: impl FnOnce(Result<(), WriteFault>) + Send + 'static) {
        self.shared.submit(|shared| done(shared.close()));
    }
}
