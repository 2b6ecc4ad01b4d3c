//! The names of the files in the directory of the snapshots.

use std::path::{Path, PathBuf};

use synod_protocols::LogIndex;
use synod_wire::address::MachineId;

use crate::disk::Disk;
use crate::snapshot::fault::SnapshotFault;

/// The file with the effect of a machine's entries behind `after`, up to `last`. From zero on, that is a whole snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RunName {
    pub(super) machine: MachineId,
    pub(super) after: LogIndex,
    pub(super) last: LogIndex,
}

impl RunName {
    pub(super) const fn whole(machine: MachineId, last: LogIndex) -> Self {
        Self { machine, after: LogIndex::ZERO, last }
    }

    /// Reads the name of a run of changes, or of its index.
    pub(super) fn parse(name: &Path, suffix: &str) -> Option<Self> {
        let (machine, entries) = name.to_str()?.strip_suffix(suffix)?.split_once('-')?;
        let (machine, (after, last)) =
            (MachineId(u64::from_str_radix(machine, 16).ok()?), entries.split_once('-')?);
        let run = Self { machine, after: LogIndex(after.parse().ok()?), last: LogIndex(last.parse().ok()?) };
        (!run.is_whole() && run.after < run.last).then_some(run)
    }

    pub(super) const fn is_whole(self) -> bool {
        self.after.0 == 0
    }

    pub(super) fn path(self) -> PathBuf {
        if self.is_whole() {
            return snapshot_path(self.machine);
        }
        directory().join(format!("{:016x}-{}-{}.run", self.machine.0, self.after.0, self.last.0))
    }

    pub(super) fn index_path(self) -> PathBuf {
        self.path().with_extension("index")
    }
}

/// The directory of the snapshots.
pub(crate) fn directory() -> &'static Path {
    Path::new("snapshots")
}

/// Where a machine's whole snapshot is.
pub(crate) fn snapshot_path(machine: MachineId) -> PathBuf {
    directory().join(format!("{:016x}.snapshot", machine.0))
}

/// The file that has to follow entry `after`. The end of a run that is gone is unknown.
pub(super) fn path_after(machine: MachineId, after: LogIndex) -> PathBuf {
    if after == LogIndex::ZERO {
        return snapshot_path(machine);
    }
    directory().join(format!("{:016x}-{}-*.run", machine.0, after.0))
}

pub(super) fn index_path(machine: MachineId) -> PathBuf {
    snapshot_path(machine).with_extension("index")
}

/// Whose snapshot or index has this file name.
pub(super) fn machine_of(name: &Path, suffix: &str) -> Option<MachineId> {
    let stem = name.to_str()?.strip_suffix(suffix)?;
    u64::from_str_radix(stem, 16).ok().map(MachineId)
}

pub(super) fn list_names(disk: &dyn Disk) -> Result<Vec<PathBuf>, SnapshotFault> {
    disk.list(directory()).map_err(SnapshotFault::io("list", directory()))
}

pub(super) fn sync_names(disk: &dyn Disk) -> Result<(), SnapshotFault> {
    disk.sync_directory(directory()).map_err(SnapshotFault::io("sync", directory()))
}

/// Gives a damaged snapshot and its runs names under which they are kept and not looked for. Returns that of the snapshot, unless it is missing.
pub(super) fn set_aside(disk: &dyn Disk, machine: MachineId) -> Result<Option<PathBuf>, SnapshotFault> {
    let names = list_names(disk)?;
    for run in
        names.iter().filter_map(|name| RunName::parse(name, ".run")).filter(|run| run.machine == machine)
    {
        rename_aside(disk, &names, &run.path())?;
        // The next start removes it otherwise.
        let _ = disk.remove(&run.index_path());
    }
    let path = snapshot_path(machine);
    let aside = is_listed(&names, &path).then(|| rename_aside(disk, &names, &path)).transpose()?;
    sync_names(disk).map(|()| aside)
}

/// `names` are those in the directory, in order.
pub(super) fn is_listed(names: &[PathBuf], path: &Path) -> bool {
    names.binary_search_by(|name| Some(name.as_os_str()).cmp(&path.file_name())).is_ok()
}

/// `names` are those in the directory.
pub(super) fn rename_aside(
    disk: &dyn Disk,
    names: &[PathBuf],
    path: &Path,
) -> Result<PathBuf, SnapshotFault> {
    let aside = (1u64..)
        .map(|number| path.with_extension(format!("damaged-{number}")))
        .find(|aside| !names.iter().any(|name| Some(name.as_os_str()) == aside.file_name()))
        .expect("a directory holds fewer names than there are numbers");
    disk.rename(path, &aside).map_err(SnapshotFault::io("rename", path))?;
    Ok(aside)
}
