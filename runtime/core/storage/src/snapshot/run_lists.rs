//! The runs of changes that follow each machine's whole snapshot.
//!
//! The names of the files are the durable list: each run begins where the one before it ends. So one rename commits a flush or a merge.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use synod_protocols::LogIndex;
use synod_protocols::vec_map::VecMap;
use synod_wire::address::MachineId;

use crate::disk::Disk;
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::names::{RunName, directory, list_names, sync_names};
use crate::snapshot::run_stream::RunSource;

/// Only machines that keep reading their files have a list.
pub(super) struct RunLists(Mutex<VecMap<MachineId, RunList>>);

#[derive(Default)]
pub(super) struct RunList {
    /// The oldest first.
    runs: Vec<RunName>,
    /// Replacing it cancels the flushes and merges that have begun.
    permit: Arc<()>,
    /// Set after a failed rename or sync, when it is unknown which names a restart finds. Only a whole snapshot may follow.
    pub(super) is_in_doubt: Arc<AtomicBool>,
    /// Whether the directory may have runs or their indexes that are not in `runs`.
    pub(super) has_leftovers: bool,
    pub(super) source: Option<RunSource>,
}

impl RunLists {
    /// `found` has each machine's runs in order.
    pub(super) fn new(found: &[RunName]) -> Self {
        let lists = Self(Mutex::new(VecMap::new()));
        found.iter().for_each(|run| lists.with(run.machine, |list| list.runs.push(*run)));
        lists
    }

    pub(super) fn with<T>(&self, machine: MachineId, work: impl FnOnce(&mut RunList) -> T) -> T {
        work(self.0.lock().entry(machine, RunList::default))
    }

    pub(super) fn of(&self, machine: MachineId) -> Vec<RunName> {
        self.0.lock().get(&machine).map(|list| list.runs.clone()).unwrap_or_default()
    }

    pub(super) fn has_leftovers(&self, machine: MachineId) -> bool {
        self.0.lock().get(&machine).is_some_and(|list| list.has_leftovers)
    }

    pub(super) fn note_source(&self, machine: MachineId, source: Option<RunSource>) {
        if source.is_some() {
            self.with(machine, |list| list.source = source);
        }
    }

    /// Gives a synced file its durable name. A rename that fails may have taken effect, unless it lacked a resource. Blocks.
    pub(super) fn rename(&self, disk: &dyn Disk, from: &Path, to: RunName) -> Result<(), SnapshotFault> {
        let renamed = disk.rename(from, &to.path()).map_err(SnapshotFault::io("rename", from));
        let synced = renamed.and_then(|()| sync_names(disk));
        if synced.as_ref().is_err_and(|fault| !fault.may_pass()) {
            self.with(to.machine, |list| list.is_in_doubt.store(true, Ordering::Relaxed));
        }
        synced
    }

    /// A machine's snapshot was replaced or is being removed. Removes its runs, and cancels those to come. Blocks.
    pub(super) fn clear(&self, disk: &dyn Disk, machine: MachineId) {
        if let Some(list) = self.0.lock().get_mut(&machine) {
            list.cancel();
            list.has_leftovers |= !std::mem::take(&mut list.runs).is_empty();
            list.is_in_doubt.store(false, Ordering::Relaxed);
        }
        self.remove_leftovers(disk, machine);
    }

    /// The list has to be durable. Readers keep the files that they have open. Blocks.
    pub(super) fn remove_leftovers(&self, disk: &dyn Disk, machine: MachineId) {
        if !self.has_leftovers(machine) {
            return;
        }
        match remove_others(disk, machine, &self.of(machine)) {
            Ok(()) => self.with(machine, |list| list.has_leftovers = false),
            Err(fault) => tracing::warn!(?machine, %fault, "a replaced run stays on the disk for now"),
        }
    }
}

impl RunList {
    pub(super) fn permit(&self) -> Weak<()> {
        Arc::downgrade(&self.permit)
    }

    pub(super) fn cancel(&mut self) {
        self.permit = Arc::default();
    }

    /// Whether a run continues the newest one, or replaces adjacent ones.
    pub(super) fn fits(&self, run: RunName, newest: LogIndex) -> bool {
        let begins = run.is_whole() || self.runs.iter().any(|it| it.after == run.after);
        let replaces = begins && self.runs.iter().any(|it| it.last == run.last);
        (replaces || run.after == newest) && run.after < run.last && !self.is_in_doubt.load(Ordering::Relaxed)
    }

    pub(super) fn insert(&mut self, run: RunName) {
        let before = self.runs.len();
        self.runs.retain(|it| it.last <= run.after || it.after >= run.last);
        self.has_leftovers |= self.runs.len() < before;
        if !run.is_whole() {
            let at = self.runs.partition_point(|it| it.last <= run.after);
            self.runs.insert(at, run);
        }
    }
}

/// The newest first, so that a crash during a removal of all leaves no gap.
fn remove_others(disk: &dyn Disk, machine: MachineId, kept: &[RunName]) -> Result<(), SnapshotFault> {
    let mut others = Vec::<(LogIndex, PathBuf)>::new();
    for name in list_names(disk)? {
        let run = RunName::parse(&name, ".run").or_else(|| RunName::parse(&name, ".index"));
        others.extend(run.filter(|it| it.machine == machine && !kept.contains(it)).map(|it| (it.last, name)));
    }
    while let Some(at) = (0..others.len()).max_by_key(|at| others[*at].0) {
        let path = directory().join(others.swap_remove(at).1);
        disk.remove(&path).map_err(SnapshotFault::io("remove", &path))?;
    }
    sync_names(disk)
}
