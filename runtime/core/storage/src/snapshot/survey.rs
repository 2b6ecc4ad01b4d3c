//! Looking through the snapshots that a node left behind: which are whole, and which are damaged.
//!
//! A snapshot with an index file was verified before, and its application checks it. Of the others, every byte is read.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use synod_protocols::LogIndex;
use synod_protocols::log::SnapshotMeta;
use synod_wire::address::MachineId;

use crate::disk::Disk;
use crate::snapshot::cursor::Cursor;
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::names::{
    RunName, directory, index_path, list_names, machine_of, path_after, rename_aside, set_aside,
    snapshot_path, sync_names,
};
use crate::snapshot::partial::{Partial, part_of};

/// What is in the directory of the snapshots.
#[derive(Debug, Default)]
pub(crate) struct SnapshotSurvey {
    /// What the whole ones say of themselves, or their newest runs do.
    pub(crate) whole: BTreeMap<MachineId, SnapshotMeta>,
    /// What is wrong with the others.
    pub(crate) damaged: BTreeMap<MachineId, SnapshotFault>,
    /// The beginnings of later ones that were coming from peers, the furthest of each machine.
    pub(crate) partial: BTreeMap<MachineId, Partial>,
    /// The machines with an index file or a run, which check their own files. Of their snapshots only the manifests were read.
    pub(crate) indexed: BTreeSet<MachineId>,
    /// The runs that follow the whole ones, in order for each machine.
    pub(super) runs: Vec<RunName>,
    /// The damaged or missing file of each machine that has one.
    pub(super) lost: Vec<(MachineId, PathBuf)>,
    /// The machines whose logs rely on a damaged or missing file. All their files stay, so that an operator can put that one back.
    pub(crate) unusable: BTreeSet<MachineId>,
}

/// Makes the directory if there is none, reads the snapshots, and removes what was on its way to become one, unless the rest of it may yet
/// come.
pub(crate) fn survey(disk: &dyn Disk) -> Result<SnapshotSurvey, SnapshotFault> {
    disk.create_directory(directory()).map_err(SnapshotFault::io("make", directory()))?;
    disk.sync_directory(Path::new("")).map_err(SnapshotFault::io("sync", Path::new("")))?;
    let (mut survey, mut parts) = (SnapshotSurvey::default(), Vec::new());
    let names = list_names(disk)?;
    for name in &names {
        let path = directory().join(name);
        let extension = name.extension().and_then(OsStr::to_str);
        if extension == Some("part") {
            parts.push(name);
        } else if extension == Some("draft") {
            disk.remove(&path).map_err(SnapshotFault::io("remove", &path))?;
        } else if let Some(machine) = machine_of(name, ".index") {
            survey.indexed.insert(machine);
        } else if let Some(machine) = machine_of(name, ".snapshot") {
            match read_meta(disk, &path, machine) {
                Ok(meta) => drop(survey.whole.insert(machine, meta)),
                Err(fault) if fault.is_damage() => drop(survey.damaged.insert(machine, fault)),
                Err(fault) => return Err(fault),
            }
        }
    }
    survey.follow_runs(disk, &names)?;
    let indexed = survey.indexed.clone();
    survey.verify(disk, &|machine| !indexed.contains(&machine))?;
    for name in parts {
        survey.consider(disk, name)?;
    }
    // A name found here may be in a cache only, and the log will come to rely on it.
    sync_names(disk)?;
    Ok(survey)
}

impl SnapshotSurvey {
    /// Reads every byte of these machines' snapshots.
    pub(crate) fn verify(
        &mut self,
        disk: &dyn Disk,
        is_due: &dyn Fn(MachineId) -> bool,
    ) -> Result<(), SnapshotFault> {
        for machine in Vec::from_iter(self.whole.keys().copied().filter(|machine| is_due(*machine))) {
            let runs = self.runs.iter().filter(|run| run.machine == machine).map(|run| run.path());
            let paths = Vec::from_iter(runs.chain([snapshot_path(machine)]));
            if let Err(fault) = paths.iter().try_for_each(|path| Cursor::open(disk, path)?.verify()) {
                self.note_damage(machine, fault)?;
            }
        }
        Ok(())
    }

    /// Verifies the indexed snapshots that the log could still do without, and finds the machines that are unusable.
    pub(crate) fn compare_with_log(
        &mut self,
        disk: &dyn Disk,
        compacted: &BTreeMap<MachineId, LogIndex>,
    ) -> Result<(), SnapshotFault> {
        let indexed = self.indexed.clone();
        self.verify(disk, &|machine| indexed.contains(&machine) && !compacted.contains_key(&machine))?;
        for (&machine, &index) in compacted {
            if index > self.end(machine) {
                self.unusable.insert(machine);
            }
        }
        Ok(())
    }

    /// Clears away what the usable machines do not need. Gives the new names of their damaged snapshots.
    pub(crate) fn clean_up(&mut self, disk: &dyn Disk) -> Result<Vec<PathBuf>, SnapshotFault> {
        self.remove_other_runs(disk, &list_names(disk)?)?;
        let is_gone =
            |machine: &&MachineId| !self.whole.contains_key(machine) && !self.unusable.contains(machine);
        for machine in Vec::from_iter(self.indexed.iter().filter(is_gone).copied()) {
            let path = index_path(machine);
            match disk.remove(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.map_err(SnapshotFault::io("remove", &path))?,
            }
            self.indexed.remove(&machine);
        }
        let mut aside = Vec::new();
        for (machine, fault) in std::mem::take(&mut self.damaged) {
            self.report_loss(machine, fault);
            if !self.unusable.contains(&machine) {
                aside.extend(set_aside(disk, machine)?);
            }
        }
        Ok(aside)
    }

    /// The last entry in the files of a machine that can be read.
    pub(crate) fn end(&self, machine: MachineId) -> LogIndex {
        self.whole.get(&machine).map_or(LogIndex::ZERO, |meta| meta.index)
    }

    fn report_loss(&mut self, machine: MachineId, fault: SnapshotFault) {
        tracing::warn!(%fault, "a file of a snapshot is damaged");
        if let SnapshotFault::Damaged { path, .. }
        | SnapshotFault::DamagedChunk { path, .. }
        | SnapshotFault::Io { path, .. } = fault
        {
            self.lost.push((machine, path));
        }
    }

    /// Of the runs that begin where a file ends, the longest one counts. It has replaced the others.
    fn follow_runs(&mut self, disk: &dyn Disk, names: &[PathBuf]) -> Result<(), SnapshotFault> {
        let found = Vec::from_iter(names.iter().filter_map(|name| RunName::parse(name, ".run")));
        for machine in found.iter().map(|run| run.machine) {
            self.indexed.insert(machine);
            while let Some(end) = self.whole.get(&machine).map(|meta| meta.index) {
                let next = found.iter().filter(|run| run.machine == machine && run.after == end);
                let Some(&run) = next.max_by_key(|run| run.last) else { break };
                match read_meta(disk, &run.path(), machine) {
                    Ok(meta) if meta.index == run.last => {
                        self.runs.push(run);
                        self.whole.insert(machine, meta);
                    }
                    Ok(meta) => {
                        let reason = format!("this run ends at entry {}", meta.index);
                        self.note_damage(machine, SnapshotFault::Damaged { path: run.path(), reason })?;
                    }
                    Err(fault) => self.note_damage(machine, fault)?,
                }
            }
        }
        Ok(())
    }

    /// Removes replaced runs and their indexes. A run behind a missing file may be the last copy of its data, and is never removed.
    fn remove_other_runs(&mut self, disk: &dyn Disk, names: &[PathBuf]) -> Result<(), SnapshotFault> {
        let is_other = |run: &RunName| !self.runs.contains(run) && !self.damaged.contains_key(&run.machine);
        for name in names {
            let (path, run) = (directory().join(name), RunName::parse(name, ".run").filter(is_other));
            let Some(RunName { machine, .. }) = run.or(RunName::parse(name, ".index").filter(is_other))
            else {
                continue;
            };
            let (end, is_usable) = (self.end(machine), !self.unusable.contains(&machine));
            if run.is_some_and(|run| end < run.last) {
                let missing = path_after(machine, end);
                if is_usable {
                    let aside = rename_aside(disk, names, &path)?;
                    tracing::warn!(path = %aside.display(), missing = %missing.display(), "a run is set aside, because a file before it is missing");
                }
                if self.lost.iter().all(|(whose, _)| *whose != machine) {
                    self.lost.push((machine, missing));
                }
            } else if is_usable {
                disk.remove(&path).map_err(SnapshotFault::io("remove", &path))?;
                sync_names(disk)?;
            }
        }
        Ok(())
    }

    /// Gives any other fault back.
    fn note_damage(&mut self, machine: MachineId, fault: SnapshotFault) -> Result<(), SnapshotFault> {
        if !fault.is_damage() {
            return Err(fault);
        }
        self.whole.remove(&machine);
        self.runs.retain(|run| run.machine != machine);
        self.damaged.insert(machine, fault);
        Ok(())
    }

    /// Keeps the file of a snapshot that was coming, if there is none that is further, and removes it or the other one otherwise.
    fn consider(&mut self, disk: &dyn Disk, name: &Path) -> Result<(), SnapshotFault> {
        let path = directory().join(name);
        let remove = |path: &Path| disk.remove(path).map_err(SnapshotFault::io("remove", path));
        let found = part_of(name).and_then(|(machine, number)| Partial::read(disk, &path, machine, number));
        let Some(found) = found else { return remove(&path) };
        let machine = found.chain.machine();
        let held = self.end(machine);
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
