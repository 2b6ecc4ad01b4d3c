//! Looking through the snapshots that a node left behind: which are whole, and which are damaged.
//!
//! A snapshot with an index file was verified before, and its application checks it. Of the others, every byte is read.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::Path;

use synod_protocols::LogIndex;
use synod_protocols::log::SnapshotMeta;

use crate::address::MachineId;
use crate::storage::disk::Disk;
use crate::storage::snapshot::cursor::Cursor;
use crate::storage::snapshot::fault::SnapshotFault;
use crate::storage::snapshot::inventory::{directory, index_path, machine_of, snapshot_path};
use crate::storage::snapshot::partial::{Partial, part_of};

/// What is in the directory of the snapshots.
#[derive(Debug, Default)]
pub(in crate::storage) struct SnapshotSurvey {
    /// What the whole ones say of themselves.
    pub(in crate::storage) whole: BTreeMap<MachineId, SnapshotMeta>,
    /// What is wrong with the others.
    pub(in crate::storage) damaged: BTreeMap<MachineId, SnapshotFault>,
    /// The beginnings of later ones that were coming from peers, the furthest of each machine.
    pub(in crate::storage) partial: BTreeMap<MachineId, Partial>,
    /// The machines with an index file. Of their snapshots only the manifests were read.
    pub(in crate::storage) indexed: BTreeSet<MachineId>,
}

/// Makes the directory if there is none, reads the snapshots, and removes what was on its way to become one, unless the rest of it may yet
/// come.
pub(in crate::storage) fn survey(disk: &dyn Disk) -> Result<SnapshotSurvey, SnapshotFault> {
    disk.create_directory(directory()).map_err(SnapshotFault::io("make", directory()))?;
    disk.sync_directory(Path::new("")).map_err(SnapshotFault::io("sync", Path::new("")))?;
    let (mut survey, mut parts) = (SnapshotSurvey::default(), Vec::new());
    for name in disk.list(directory()).map_err(SnapshotFault::io("list", directory()))? {
        let path = directory().join(&name);
        let extension = name.extension().and_then(OsStr::to_str);
        if extension == Some("part") {
            parts.push(name);
        } else if extension == Some("draft") {
            disk.remove(&path).map_err(SnapshotFault::io("remove", &path))?;
        } else if let Some(machine) = machine_of(&name, ".index") {
            survey.indexed.insert(machine);
        } else if let Some(machine) = machine_of(&name, ".snapshot") {
            match read_meta(disk, &path, machine) {
                Ok(meta) => drop(survey.whole.insert(machine, meta)),
                Err(fault) if fault.is_damage() => drop(survey.damaged.insert(machine, fault)),
                Err(fault) => return Err(fault),
            }
        }
    }
    let indexed = survey.indexed.clone();
    survey.verify(disk, &|machine| !indexed.contains(&machine))?;
    for name in parts {
        survey.consider(disk, &name)?;
    }
    // A name found here may be in a cache only, and the log will come to rely on it.
    disk.sync_directory(directory()).map_err(SnapshotFault::io("sync", directory()))?;
    Ok(survey)
}

impl SnapshotSurvey {
    /// Reads every byte of these machines' snapshots.
    pub(in crate::storage) fn verify(
        &mut self,
        disk: &dyn Disk,
        is_due: &dyn Fn(MachineId) -> bool,
    ) -> Result<(), SnapshotFault> {
        for machine in Vec::from_iter(self.whole.keys().copied().filter(|machine| is_due(*machine))) {
            match Cursor::open(disk, &snapshot_path(machine)).and_then(Cursor::verify) {
                Ok(()) => {}
                Err(fault) if fault.is_damage() => {
                    self.whole.remove(&machine);
                    self.damaged.insert(machine, fault);
                }
                Err(fault) => return Err(fault),
            }
        }
        Ok(())
    }

    /// Verifies the indexed snapshots that the log could still do without, and removes the indexes of those that are gone.
    pub(in crate::storage) fn verify_dispensable(
        &mut self,
        disk: &dyn Disk,
        compacted: &BTreeMap<MachineId, LogIndex>,
    ) -> Result<(), SnapshotFault> {
        let mut due = self.indexed.clone();
        due.retain(|machine| compacted.get(machine).is_none_or(|index| *index == LogIndex::ZERO));
        self.verify(disk, &|machine| due.contains(&machine))?;
        for machine in due.into_iter().filter(|machine| !self.whole.contains_key(machine)) {
            let path = index_path(machine);
            disk.remove(&path).map_err(SnapshotFault::io("remove", &path))?;
            self.indexed.remove(&machine);
        }
        Ok(())
    }

    /// Keeps the file of a snapshot that was coming, if there is none that is further, and removes it or the other one otherwise.
    fn consider(&mut self, disk: &dyn Disk, name: &Path) -> Result<(), SnapshotFault> {
        let path = directory().join(name);
        let remove = |path: &Path| disk.remove(path).map_err(SnapshotFault::io("remove", path));
        let found = part_of(name).and_then(|(machine, number)| Partial::read(disk, &path, machine, number));
        let Some(found) = found else { return remove(&path) };
        let machine = found.chain.machine();
        let held = self.whole.get(&machine).map_or(LogIndex::ZERO, |meta| meta.index);
        let rival = self.partial.get(&machine).map(Partial::reach);
        if found.chain.index() <= held || rival >= Some(found.reach()) {
            return remove(&path);
        }
        match self.partial.insert(machine, found) {
            Some(rival) => remove(&rival.path),
            None => Ok(()),
        }
    }
}

fn read_meta(disk: &dyn Disk, path: &Path, machine: MachineId) -> Result<SnapshotMeta, SnapshotFault> {
    let manifest = Cursor::open(disk, path)?.manifest()?;
    if manifest.machine != machine {
        let reason = format!("this is a snapshot of {:?}", manifest.machine);
        return Err(SnapshotFault::Damaged { path: path.to_owned(), reason });
    }
    Ok(manifest.meta)
}
