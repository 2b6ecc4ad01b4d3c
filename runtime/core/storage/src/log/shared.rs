//! The state that the handles of a log share, and their jobs: commits, then maintenance.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::{io, mem};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use synod_protocols::{LogIndex, StoreId};
use synod_telemetry::RecentDelay;
use synod_wire::address::MachineId;
use tokio::sync::watch;

use crate::log::engine::Engine;
use crate::log::fault::{JobFault, LogFailure, ReadFault, WriteFault};
use crate::log::segment::{largest_body, segment_path};
use crate::log::startup::open::OpenedLog;
use crate::log_options::{RecoveredLog, Write};
use crate::worker::Worker;

/// Hears what became of a batch.
pub(crate) type CommitCallback = Box<dyn FnOnce(Result<(), WriteFault>) + Send>;

/// The insides of a log.
pub(crate) struct SharedLog {
    pub(crate) store: StoreId,
    pub(crate) replaces: Option<StoreId>,
    pub(crate) record_bytes_max: u64,
    worker: Arc<dyn Worker>,
    pub(crate) recovered: Mutex<BTreeMap<MachineId, RecoveredLog>>,
    /// Locked by jobs only, hence never waited for.
    engine: Mutex<Engine>,
    queue: Mutex<CommitQueue>,
    space: Mutex<Space>,
    /// The time that commits and probes take.
    pub(crate) sync_time: Mutex<RecentDelay>,
    /// What ended the log, once it has ended.
    failure: watch::Sender<Option<LogFailure>>,
}

#[derive(Default)]
struct CommitQueue {
    batches: Vec<CommitBatch>,
    /// Those that wait for room.
    waiting: Vec<CommitBatch>,
    committing: bool,
    tending: bool,
    marking: bool,
    /// Nothing is written any more: the log has failed, or was closed.
    failed: bool,
}

/// What is written together. Whoever waits for it is told even if it is dropped, as by a job that panics.
pub(crate) struct CommitBatch {
    writes: Vec<(MachineId, Vec<Write>)>,
    /// Whether it waits for room where there is none.
    patient: bool,
    /// Until it is told.
    done: Option<CommitCallback>,
}

impl CommitBatch {
    pub(crate) fn new(writes: Vec<(MachineId, Vec<Write>)>, patient: bool, done: CommitCallback) -> Self {
        Self { writes, patient, done: Some(done) }
    }

    fn tell(mut self, outcome: Result<(), WriteFault>) {
        if let Some(done) = self.done.take() {
            done(outcome);
        }
    }
}

impl Drop for CommitBatch {
    fn drop(&mut self) {
        if let Some(done) = self.done.take() {
            done(Err(WriteFault::Failed));
        }
    }
}

struct Space {
    available: bool,
    subscribers: Vec<Box<dyn FnMut(bool) + Send>>,
}

impl SharedLog {
    pub(crate) fn new(worker: Arc<dyn Worker>, opened: OpenedLog) -> Self {
        let OpenedLog { engine, recovered, replaces, .. } = opened;
        let space = Space { available: engine.has_room(), subscribers: Vec::new() };
        Self {
            store: engine.store,
            replaces,
            record_bytes_max: largest_body(engine.options.segment_bytes),
            worker,
            recovered: Mutex::new(recovered),
            engine: Mutex::new(engine),
            queue: Mutex::default(),
            space: Mutex::new(space),
            sync_time: Mutex::default(),
            failure: watch::Sender::default(),
        }
    }

    /// Queues a batch, and the job that commits it unless one is queued.
    pub(crate) fn queue(self: &Arc<Self>, batch: CommitBatch) {
        let submit = {
            let mut queue = lock(&self.queue);
            if queue.failed {
                drop(queue);
                return batch.tell(Err(WriteFault::Failed));
            }
            queue.batches.push(batch);
            !mem::replace(&mut queue.committing, true)
        };
        if submit {
            self.submit(Self::commit);
        }
    }

    /// Lets the worker run a job.
    pub(crate) fn submit(self: &Arc<Self>, job: impl FnOnce(&Arc<Self>) + Send + 'static) {
        let shared = Arc::clone(self);
        self.worker.submit(Box::new(move || shared.run(job)));
    }

    /// Runs a job. One that panics is the end of the log: nobody knows what it has left undone and untold.
    fn run(self: &Arc<Self>, job: impl FnOnce(&Arc<Self>)) {
        let outcome = catch_unwind(AssertUnwindSafe(|| job(self)));
        if outcome.is_err() {
            self.fail(&self.engine(), JobFault::Panic);
        }
        self.dismiss();
        if let Err(panic) = outcome {
            resume_unwind(panic);
        }
    }

    /// Nobody waits for room in a log that has ended.
    fn dismiss(&self) {
        let mut queue = lock(&self.queue);
        if queue.failed {
            let waiting = mem::take(&mut queue.waiting);
            drop(queue);
            drop(waiting);
        }
    }

    pub(crate) fn subscribe(&self, mut subscriber: Box<dyn FnMut(bool) + Send>) {
        let mut space = lock(&self.space);
        subscriber(space.available);
        space.subscribers.push(subscriber);
    }

    /// Hears what ends the log.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<LogFailure>> {
        self.failure.subscribe()
    }

    /// The engine, for a job.
    fn engine(&self) -> MutexGuard<'_, Engine> {
        lock(&self.engine)
    }

    /// Reads entries back. Those that cannot be read are the end of the log: they had been acknowledged, so nobody may go on as if
    /// the rest were all.
    pub(crate) fn read(
        &self,
        machine: MachineId,
        from: LogIndex,
        to: LogIndex,
        max_bytes: usize,
    ) -> Result<Vec<(LogIndex, Bytes)>, ReadFault> {
        let engine = self.engine();
        engine.read(machine, from, to, max_bytes).inspect_err(|fault| {
            self.fail(&engine, fault.again());
        })
    }

    /// Where the entries of a machine begin and end.
    pub(crate) fn extent(&self, machine: MachineId) -> RecoveredLog {
        let found = self.engine().index.machine(machine).map(|it| (it.compacted_upto(), it.last()));
        let (compacted, last) = found.unwrap_or_default();
        RecoveredLog { cells: Vec::new(), compacted: LogIndex(compacted), last: LogIndex(last) }
    }

    pub(super) fn retire_segments(self: &Arc<Self>) -> Option<u64> {
        self.oldest_segment()?;
        self.tend_soon();
        let mut engine = self.engine();
        engine.retire_segments().map_err(|error| self.fail(&engine, error)).ok()?
    }

    /// `None` once the log has ended.
    pub(crate) fn oldest_segment(&self) -> Option<u64> {
        let failed = lock(&self.queue).failed;
        (!failed).then(|| self.engine().cleaning.oldest)
    }

    /// A segment that is open, and no longer in the directory.
    pub(crate) fn deleted_segment(&self) -> Option<std::path::PathBuf> {
        self.oldest_segment()?;
        self.engine().deleted_segment()
    }

    pub(crate) fn probe_disk(&self) -> Option<std::io::Result<()>> {
        let failed = lock(&self.queue).failed;
        (!failed).then(|| self.engine().probe_disk())
    }

    /// Queues a look at what has to be done now and then, unless one is queued.
    pub(crate) fn tend_soon(self: &Arc<Self>) {
        let submit = {
            let mut queue = lock(&self.queue);
            !queue.failed && !mem::replace(&mut queue.tending, true)
        };
        if submit {
            self.submit(Self::tend);
        }
    }

    /// Leaves a durable mark of what is durable, and the disk to whoever opens it next.
    pub(crate) fn close(self: &Arc<Self>) -> Result<(), WriteFault> {
        let synced = self.leave();
        self.tell_space();
        synced
    }

    fn leave(&self) -> Result<(), WriteFault> {
        let mut engine = self.engine();
        let synced = if lock(&self.queue).failed {
            Err(WriteFault::Failed)
        } else {
            engine.mark_durable();
            engine.sync().map_err(|error| self.fail(&engine, error))
        };
        lock(&self.queue).failed = true;
        engine.disk.unlock();
        synced
    }

    /// Makes durable whatever has arrived, with one sync, and tells everybody.
    fn commit(self: &Arc<Self>) {
        let batches = {
            let mut queue = lock(&self.queue);
            queue.committing = false;
            // Who has waited for room goes first: later writes of the same cells must not be overwritten.
            let mut batches = mem::take(&mut queue.waiting);
            batches.append(&mut queue.batches);
            batches
        };
        self.continue_with_sync(|shared| shared.commit_batches(batches));
    }

    /// Runs and times the rest of a job that syncs.
    pub(crate) fn continue_with_sync(self: &Arc<Self>, rest: impl FnOnce(&Arc<Self>) + Send + 'static) {
        let shared = Arc::clone(self);
        lock(&self.sync_time).begin();
        self.worker.continue_with_sync(Box::new(move || {
            rest(&shared);
            lock(&shared.sync_time).end();
        }));
    }

    fn commit_batches(self: &Arc<Self>, batches: Vec<CommitBatch>) {
        let outcomes = self.make_durable(&batches);
        for (batch, outcome) in batches.into_iter().zip(outcomes) {
            if batch.patient && outcome == Err(WriteFault::NoSpace) {
                lock(&self.queue).waiting.push(batch);
            } else {
                batch.tell(outcome);
            }
        }
        self.tell_space();
        self.rest();
    }

    fn make_durable(&self, batches: &[CommitBatch]) -> Vec<Result<(), WriteFault>> {
        if lock(&self.queue).failed {
            return vec![Err(WriteFault::Failed); batches.len()];
        }
        let mut engine = self.engine();
        let before = engine.head.sequence;
        let mut waiting = BTreeSet::new();
        let appended: io::Result<Vec<_>> = batches
            .iter()
            .map(|batch| {
                // What a machine has waiting for room is not overtaken by what it says next of the same.
                let overtakes = batch.writes.iter().any(|(machine, writes)| {
                    waiting.contains(machine) && (batch.patient || writes.iter().any(Write::is_anchor))
                });
                let taken = if overtakes { Err(WriteFault::NoSpace) } else { engine.take(&batch.writes)? };
                if batch.patient && taken == Err(WriteFault::NoSpace) {
                    waiting.extend(batch.writes.iter().map(|(machine, _)| *machine));
                }
                Ok(taken)
            })
            .collect();
        let outcomes = match appended.and_then(|outcomes| engine.sync().map(|()| outcomes)) {
            Ok(outcomes) => outcomes,
            Err(error) => return vec![Err(self.fail(&engine, error)); batches.len()],
        };
        engine.counters.records_per_commit.observe((engine.head.sequence - before) as f64);
        outcomes
    }

    /// After a commit: sees to what has to be done now and then, and to the mark of a log that is idle.
    fn rest(self: &Arc<Self>) {
        let (maintenance, unsaid) = {
            let engine = self.engine();
            (engine.wants_zeros() || engine.wants_cleaning(), engine.head.unsaid > 0)
        };
        if maintenance {
            self.tend_soon();
        }
        let submit = unsaid && {
            let mut queue = lock(&self.queue);
            !queue.committing && !queue.failed && !mem::replace(&mut queue.marking, true)
        };
        if submit {
            // Not at once: that would keep whoever waits for the commit from running. And not for a log that nobody holds any more.
            let shared = Arc::downgrade(self);
            self.worker.submit_idle(Box::new(move || {
                if let Some(shared) = shared.upgrade() {
                    shared.run(|shared| shared.mark());
                }
            }));
        }
    }

    /// When nothing else has arrived, the position that is durable goes into a mark. The mark is not synced by itself; the next
    /// commit or the operating system does that.
    fn mark(&self) {
        let idle = {
            let mut queue = lock(&self.queue);
            queue.marking = false;
            !queue.committing && !queue.failed
        };
        let mut engine = self.engine();
        if idle
            && engine.mark_durable()
            && let Err(error) = engine.flush()
        {
            self.fail(&engine, error);
        }
    }

    fn tend(self: &Arc<Self>) {
        let failed = {
            let mut queue = lock(&self.queue);
            queue.tending = false;
            queue.failed
        };
        if failed {
            return;
        }
        let mut engine = self.engine();
        let again = engine.tend().unwrap_or_else(|job_fault| {
            self.fail(&engine, job_fault);
            false
        });
        drop(engine);
        self.tell_space();
        if again {
            self.tend_soon();
        }
    }

    /// Lets those hear of room who want to, and those write who wait for it.
    fn tell_space(self: &Arc<Self>) {
        let available = self.engine().has_room();
        let resumes = {
            let mut queue = lock(&self.queue);
            let resumes = available && !queue.failed && !queue.waiting.is_empty();
            resumes && !mem::replace(&mut queue.committing, true)
        };
        if resumes {
            self.submit(Self::commit);
        }
        let mut space = lock(&self.space);
        if mem::replace(&mut space.available, available) != available {
            if !available {
                self.engine().counters.refusals.inc();
            }
            space.subscribers.iter_mut().for_each(|subscriber| subscriber(available));
        }
    }

    /// Ends the log. The first failure is the one that is told.
    fn fail(&self, engine: &Engine, job_fault: impl Into<JobFault>) -> WriteFault {
        engine.counters.failures.inc();
        if !mem::replace(&mut lock(&self.queue).failed, true) {
            self.failure.send_replace(Some(match job_fault.into() {
                JobFault::Disk(error) => {
                    let path = segment_path(engine.head.segment);
                    LogFailure::Write { path, source: Arc::new(error) }
                }
                JobFault::Panic => LogFailure::Panic,
                JobFault::Read(fault) => LogFailure::Read(Arc::new(fault)),
            }));
        }
        WriteFault::Failed
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
