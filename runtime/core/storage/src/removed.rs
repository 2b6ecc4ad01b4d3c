//! Machines that were removed from a node for good, and that they must not come back.
//!
//! That a machine was removed is a cell of a machine that never runs, written before the removed one's records are forgotten: a
//! crash in between leaves garbage, which goes when the store opens the next time, and never a machine that has forgotten its
//! promises and starts anew.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use synod_protocols::small_code::CollectMap;
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::log::{Log, WriteFault};
use crate::log_options::Write;
use crate::snapshot::{SnapshotFault, Snapshots};

/// The machines that were removed, or are being removed; clones share them.
#[derive(Clone, Default)]
pub(super) struct RemovedMachines {
    machines: Arc<Mutex<BTreeMap<MachineId, RemovalStage>>>,
}

/// How far the removal of a machine is.
enum RemovalStage {
    /// It may yet fail, of which these want to hear, as of its end.
    UnderWay(Vec<oneshot::Sender<()>>),
    /// The log says so.
    Durable,
}

/// The removal of a machine that is under way: nobody else removes it meanwhile, nor hosts it. Dropped before its end, it is taken back.
pub struct Removal {
    removed: RemovedMachines,
    machine: MachineId,
}

impl RemovedMachines {
    /// The machines of which the log says that they were removed.
    pub(super) fn open(log: &Log) -> Self {
        let machines =
            Self::named(log).into_iter().map(|machine| (machine, RemovalStage::Durable)).collect_map();
        // Nobody else will ask for it.
        drop(log.recover(book()));
        Self { machines: Arc::new(Mutex::new(machines)) }
    }

    /// The same, before the log is put to use.
    pub(super) fn named(log: &Log) -> BTreeSet<MachineId> {
        log.cell_keys(book()).into_iter().map(MachineId).collect()
    }

    /// The writes that end what a crash has left in the log of removed machines.
    pub(super) fn leftovers(&self, log: &Log) -> Vec<(MachineId, Vec<Write>)> {
        let left = log.recoverable().into_iter().filter(|machine| self.contains(*machine));
        left.map(|machine| {
            // Nobody will ask for it.
            drop(log.recover(machine));
            (machine, vec![Write::Forget])
        })
        .collect()
    }

    /// Removes the snapshots of removed machines, blocking: once the log relies on none of them.
    pub(super) fn sweep(&self, snapshots: &Snapshots) -> Result<(), SnapshotFault> {
        let all = snapshots.all().into_iter();
        all.filter(|(machine, _)| self.contains(*machine))
            .try_for_each(|(machine, _)| snapshots.remove_at_once(machine))
    }

    /// Whether a machine was removed, or is being removed.
    pub(super) fn contains(&self, machine: MachineId) -> bool {
        self.machines.lock().contains_key(&machine)
    }

    /// Begins to remove a machine, once no other removal of it is under way; `None` when it was removed.
    pub(super) async fn begin(&self, machine: MachineId) -> Option<Removal> {
        loop {
            let ended = match self.machines.lock().entry(machine) {
                Entry::Vacant(vacant) => {
                    vacant.insert(RemovalStage::UnderWay(Vec::new()));
                    return Some(Removal { removed: self.clone(), machine });
                }
                Entry::Occupied(mut occupied) => match occupied.get_mut() {
                    RemovalStage::Durable => return None,
                    RemovalStage::UnderWay(waiting) => {
                        let (waits, ended) = oneshot::channel();
                        waiting.push(waits);
                        ended
                    }
                },
            };
            // However it has ended, the next look tells.
            let _ = ended.await;
        }
    }
}

impl Removal {
    /// Removes the machine, which writes nothing any more, for good; `done` runs on a worker when it is gone from the log, and its snapshot is about to be.
    pub(super) fn carry_out(
        self,
        log: &Log,
        snapshots: &Snapshots,
        name: &str,
        done: impl FnOnce(Result<(), WriteFault>) + Send + 'static,
    ) {
        let machine = self.machine;
        let name = Bytes::copy_from_slice(name.as_bytes());
        let batch =
            vec![(book(), vec![Write::Cell { key: machine.0, body: name }]), (machine, vec![Write::Forget])];
        let snapshots = snapshots.clone();
        log.write(batch, move |written| {
            if let Err(fault) = written {
                // It may be tried again.
                drop(self);
                return done(Err(fault));
            }
            self.end();
            // Not waited for: it may have to wait for a large snapshot of another machine.
            snapshots.remove(machine, move |removed| {
                if let Err(fault) = removed {
                    // It goes when the store opens the next time.
                    tracing::warn!(?machine, %fault, "the snapshot of a removed machine is still there");
                }
            });
            done(Ok(()));
        });
    }

    /// The log says that the machine was removed.
    fn end(self) {
        // Who waits for that is told by the end of his channel.
        self.removed.machines.lock().insert(self.machine, RemovalStage::Durable);
    }
}

impl Drop for Removal {
    fn drop(&mut self) {
        let mut machines = self.removed.machines.lock();
        if let Some(RemovalStage::UnderWay(_)) = machines.get(&self.machine) {
            machines.remove(&self.machine);
        }
    }
}

/// Whose cells name the removed machines.
pub(super) fn book() -> MachineId {
    MachineId::of("storage", "removed")
}
