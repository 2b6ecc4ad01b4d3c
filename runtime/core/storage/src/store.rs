//! Log and snapshots of a node together, and a machine recovered from both.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::LogIndex;
use synod_protocols::log::SnapshotMeta;
use synod_wire::address::MachineId;
use tokio::sync::watch;

use crate::backup::RestoredParts;
use crate::log::{Log, LogFailure, ReadFault, WriteFault};
use crate::log_options::{RecoveredLog, Write};
use crate::removed::{Removal, RemovedMachines};
use crate::snapshot::Snapshots;

/// Everything a node keeps; clones share it.
#[derive(Clone)]
pub struct Store {
    log: Log,
    snapshots: Snapshots,
    removed: RemovedMachines,
    restored: Arc<RestoredParts>,
    /// The first replica or driver that could not go on although the log does.
    lost: Arc<watch::Sender<Option<StoreFailure>>>,
}

/// Why a node has to be started again to keep what it was given.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreFailure {
    /// Nothing is kept any more.
    #[error("the log has failed: {0}")]
    Log(LogFailure),
    /// A replica could not install its leader's snapshot and has ended. Or all replicas have, because the node met another cluster.
    #[error("{name} {reason}")]
    Replica {
        /// Whose.
        name: String,
        /// What was in the way.
        reason: String,
    },
    /// A record of the keyed store cannot be read back. A restart makes it anew from logs and snapshots.
    #[error("the state of an entity cannot be read back: {reason}")]
    Record {
        /// What was in the way.
        reason: String,
    },
    /// All machines of one protocol have ended at once, by a fault of this program; those of others go on.
    #[error(
        "the driver of all {protocol} machines has ended by itself: what the process said before tells why"
    )]
    Driver {
        /// Which protocol.
        protocol: &'static str,
    },
}

/// What a machine finds on its disk, but for its entries, which are read piece by piece.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredMachine {
    /// The last record of each cell, ordered by key.
    pub cells: Vec<(u64, Bytes)>,
    /// The newest whole snapshot.
    pub snapshot: Option<SnapshotMeta>,
    /// The entries of use are those above this one, which the snapshot contains or a compaction has forgotten, ...
    pub after: LogIndex,
    /// ... up to this one.
    pub last: LogIndex,
}

/// Why a machine could not be recovered. Nothing changed on the disk.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The log says that a snapshot holds the entries up to `compacted`, and there is no such snapshot.
    #[error("{path}: {machine:?} has no snapshot up to {compacted}, which its log relies on", path = path.display())]
    SnapshotMissing {
        /// Whose.
        machine: MachineId,
        /// The last entry that is in no log any more.
        compacted: LogIndex,
        /// The file that is missing or damaged: the snapshot, or one of its runs.
        path: PathBuf,
    },
    /// Entries cannot be read back.
    #[error(transparent)]
    Entries(#[from] ReadFault),
    /// The worker stopped.
    #[error("the disk worker stopped")]
    Stopped,
    /// The log had this entry when the node started, and has it no more.
    #[error("{machine:?} has lost its entry {index} while it was recovered")]
    Cut {
        /// Whose.
        machine: MachineId,
        /// Which.
        index: LogIndex,
    },
    /// It was removed from this node for good, or is being removed.
    #[error("{machine:?} was removed from this node, and does not come back")]
    Removed {
        /// Which machine.
        machine: MachineId,
    },
}

impl Store {
    pub(super) fn new(log: Log, snapshots: Snapshots, restored: RestoredParts) -> Self {
        let removed = RemovedMachines::open(&log);
        Self { log, snapshots, removed, restored: Arc::new(restored), lost: Arc::default() }
    }

    /// The log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The snapshots.
    #[must_use]
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// The parts of a backup that wait for their services.
    pub fn restored(&self) -> &RestoredParts {
        &self.restored
    }

    /// Runs a job on them where it may block. `None` if the worker has stopped.
    pub async fn with_restored<T: Send + 'static>(
        &self,
        job: impl FnOnce(&RestoredParts) -> T + Send + 'static,
    ) -> Option<T> {
        let (restored, (sender, done)) = (self.restored.clone(), tokio::sync::oneshot::channel());
        self.snapshots.submit(move || drop(sender.send(job(&restored))));
        done.await.ok()
    }

    /// Completes when the log has failed for good, or a replica has, or a driver.
    pub fn failed(&self) -> impl Future<Output = StoreFailure> + Send + use<> {
        let (log, mut lost) = (self.log.failed(), self.lost.subscribe());
        let lost = async move {
            let first = lost.wait_for(Option::is_some).await.ok().and_then(|first| first.clone());
            match first {
                Some(failure) => failure,
                // The store has gone, and nothing of it can fail any more.
                None => std::future::pending().await,
            }
        };
        async move {
            tokio::select! {
                biased;
                failure = log => StoreFailure::Log(failure),
                failure = lost => failure,
            }
        }
    }

    /// The last index that was found in the log of a machine that has not been recovered yet.
    pub fn last_found(&self, machine: MachineId) -> LogIndex {
        self.log.recovered_last(machine)
    }

    /// Something has ended although the log goes on.
    pub fn give_up(&self, failure: StoreFailure) {
        self.lost.send_if_modified(|lost| {
            let is_first = lost.is_none();
            lost.get_or_insert(failure);
            is_first
        });
    }

    /// Hands over what was found of a machine, once; its entries are read with [`Store::entries`].
    ///
    /// # Errors
    /// [`RecoverError`]; the machine must not start.
    pub fn recover(&self, machine: MachineId) -> Result<RecoveredMachine, RecoverError> {
        if self.has_removed(machine) {
            return Err(RecoverError::Removed { machine });
        }
        let snapshot = self.snapshots.newest(machine);
        let covered = snapshot.as_ref().map_or(LogIndex::ZERO, |meta| meta.index);
        let log = self.log.recover(machine);
        let relies = log.relies_on_snapshot();
        let RecoveredLog { cells, compacted, last } = log;
        if relies && compacted > covered {
            let path = self.snapshots.report_missing(machine);
            return Err(RecoverError::SnapshotMissing { machine, compacted, path });
        }
        Ok(RecoveredMachine { cells, snapshot, after: covered.max(compacted), last: last.max(covered) })
    }

    /// Reads the entries `from..=to` of a machine, at least one and no more once `max_bytes` are reached.
    ///
    /// # Errors
    /// [`RecoverError`]; the log has ended then.
    pub async fn entries(
        &self,
        machine: MachineId,
        from: LogIndex,
        to: LogIndex,
        max_bytes: usize,
    ) -> Result<Vec<(LogIndex, Bytes)>, RecoverError> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        // Who asked may have lost interest.
        self.log.read(machine, from, to, max_bytes, move |read| drop(sender.send(read)));
        Ok(receiver.await.map_err(|_| RecoverError::Stopped)??)
    }

    /// Whether something was found of a machine, or is kept of it.
    #[must_use]
    pub fn knows(&self, machine: MachineId) -> bool {
        self.snapshots.newest(machine).is_some() || self.log.recoverable().contains(&machine)
    }

    /// The machines that it [knows](Self::knows).
    pub fn machines(&self) -> BTreeSet<MachineId> {
        let mut machines = BTreeSet::new();
        machines.extend(self.log.recoverable());
        machines.extend(self.snapshots.all().into_iter().map(|(machine, _)| machine));
        machines
    }

    /// Whether a machine was removed for good, or is being removed.
    #[must_use]
    pub fn has_removed(&self, machine: MachineId) -> bool {
        self.removed.contains(machine)
    }

    /// Begins to remove a machine: from here on it cannot be recovered, nor hosted. Waits for another removal of it that is under way; `None` when
    /// it was removed.
    pub async fn begin_removal(&self, machine: MachineId) -> Option<Removal> {
        self.removed.begin(machine).await
    }

    /// Removes everything of a machine for good, and sees to it that it does not come back under this name. It must not write any
    /// more. `done` runs on a worker.
    ///
    /// # Errors
    /// [`WriteFault`] is given to `done`: after a restart it may be there again.
    pub fn remove(
        &self,
        removal: Removal,
        name: &str,
        done: impl FnOnce(Result<(), WriteFault>) + Send + 'static,
    ) {
        removal.carry_out(&self.log, &self.snapshots, name, done);
    }

    /// Deletes everything of a machine that writes nothing any more, and leaves no mark. After a crash its snapshot may be left: erase it again.
    pub async fn erase(&self, machine: MachineId) -> Result<(), WriteFault> {
        let (log, snapshots) = (self.log.clone(), self.snapshots.clone());
        let (done, forgotten) = tokio::sync::oneshot::channel();
        drop(log.recover(machine));
        // Passes through the same queues as a snapshot installation, so `Forget` follows its last write.
        self.log.write(Vec::new(), move |_| {
            let forget = vec![(machine, vec![Write::Forget])];
            snapshots.submit(move || log.write_patiently(forget, |result| drop(done.send(result))));
        });
        forgotten.await.unwrap_or(Err(WriteFault::Failed))?;
        let (done, removed) = tokio::sync::oneshot::channel();
        self.snapshots.remove(machine, |result| drop(done.send(result)));
        removed.await.map_err(|_| WriteFault::Failed)?.map_err(|fault| {
            tracing::warn!(?machine, %fault, "the snapshot of an erased machine is still there");
            WriteFault::Failed
        })
    }

    /// Lets [`Store::recover`] hand over the snapshot and entries of a machine that writes nothing any more, without its cells.
    pub async fn find_again(&self, machine: MachineId) -> Result<(), WriteFault> {
        let (log, snapshots) = (self.log.clone(), self.snapshots.clone());
        let (done, found) = tokio::sync::oneshot::channel();
        // Passes through the same queues as a snapshot installation, so it follows the last write.
        self.log.write(Vec::new(), move |_| {
            snapshots.submit(move || log.find_again(machine, move || done.send(()).unwrap_or_default()));
        });
        found.await.map_err(|_| WriteFault::Failed)
    }

    /// What a crash has left of removed machines.
    pub(super) fn removed(&self) -> &RemovedMachines {
        &self.removed
    }

    /// Ends everything in order, after what was asked for before, and gives the disk back; nothing is written any more then,
    /// whatever handles there still are.
    ///
    /// # Errors
    /// [`WriteFault::Failed`] when the log had failed or could not be made durable, or was closed before.
    pub async fn close(&self) -> Result<(), WriteFault> {
        let (sender, closed) = tokio::sync::oneshot::channel();
        let (log, snapshots) = (self.log.clone(), self.snapshots.clone());
        self.snapshots.submit(move || {
            snapshots.end_merges();
            drop(snapshots);
            // Who asked may have lost interest.
            log.close(move |result| drop(sender.send(result)));
        });
        closed.await.unwrap_or(Err(WriteFault::Failed))
    }
}

#[cfg(test)]
mod tests;
