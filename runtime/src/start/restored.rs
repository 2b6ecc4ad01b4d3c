//! A node's directory that a restore is making.
//!
//! It is made in the folder `restoring` inside its place, which may be a volume, and its parts are moved up when it is whole and durable.
//! No node starts beside that folder without a log, and it stays until a restore succeeds. So a failure never looks like a first start.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use synod_storage::{Disk, OpenError, RESTORING, RealDisk};

use crate::start::resting_fault::{RestingFault, refused};

/// The parts of a node's directory, of which the log is what makes it one.
pub(super) const LOG: &str = "log";
const SNAPSHOTS: &str = "snapshots";

/// A directory that is whole and not yet in its place. Dropped before it is kept, it leaves the empty folder `restoring`.
#[derive(Debug)]
pub struct Restored {
    place: PathBuf,
    pub(super) draft: PathBuf,
    /// Once it is whole: no other restore clears it away.
    pub(super) claim: Option<RealDisk>,
    pub(super) ring_stores: Vec<(String, usize)>,
}

impl Restored {
    /// Room for a directory that is to be at `place`, where no data is. What an interrupted attempt has left goes.
    pub(super) fn at(place: &Path) -> Result<Self, RestingFault> {
        let draft = place.join(RESTORING);
        if !is_vacant_directory(place)? {
            remove_earlier_draft(place)?;
        }
        // This creates the folder. Another process may be restoring there.
        let _claim = claim(&draft)?;
        if is_half_in_place(place) {
            let snapshots = place.join(SNAPSHOTS);
            fs::remove_dir_all(&snapshots).map_err(refused("remove", &snapshots))?;
        }
        clear(&draft).map_err(refused("clear", &draft))?;
        Ok(Self { place: place.to_owned(), draft, claim: None, ring_stores: Vec::new() })
    }

    /// The name and N of each store with a ring. Empty for a node without a vote.
    #[doc(hidden)]
    #[must_use]
    pub fn ring_stores(&self) -> &[(String, usize)] {
        &self.ring_stores
    }

    /// Puts the directory in its place, durably.
    ///
    /// # Errors
    /// [`RestingFault`]; nothing is in its place then.
    pub fn keep(self) -> Result<(), RestingFault> {
        is_vacant_directory(&self.place)?;
        // No node begins beside what is left here unless it has a log, which therefore comes last.
        self.move_in(SNAPSHOTS).and_then(|()| self.move_in(LOG)).inspect_err(|_| self.move_out())?;
        // Beside a log, the folder stops no node.
        let _ = fs::remove_dir_all(&self.draft);
        Ok(())
    }

    /// Puts one of the directories in its place, durably.
    fn move_in(&self, name: &str) -> Result<(), RestingFault> {
        let place = self.place.join(name);
        fs::rename(self.draft.join(name), &place).map_err(refused("make", &place))?;
        sync(&self.place)
    }

    /// Takes back what was put in place: the log first, without which the rest is nothing.
    fn move_out(&self) {
        for name in [LOG, SNAPSHOTS] {
            // What was not put in place cannot be taken back.
            let _ = fs::rename(self.place.join(name), self.draft.join(name));
        }
    }
}

impl Drop for Restored {
    fn drop(&mut self) {
        // The folder is gone if it was kept.
        let _ = clear(&self.draft);
    }
}

/// Earlier releases worked beside an absent directory.
fn remove_earlier_draft(place: &Path) -> Result<(), RestingFault> {
    let mut name = place.file_name().unwrap_or_default().to_owned();
    name.push(".restoring");
    let draft = place.with_file_name(name);
    if !draft.exists() {
        return Ok(());
    }
    let _claim = claim(&draft)?;
    fs::remove_dir_all(&draft).map_err(refused("remove", &draft))
}

/// Removes the contents of a folder. The folder itself exists at every moment.
fn clear(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Whether there is a directory, which then holds nothing but what belongs to a volume, or what an interrupted restore has left.
fn is_vacant_directory(place: &Path) -> Result<bool, RestingFault> {
    let mut entries = match fs::read_dir(place) {
        Ok(entries) => entries,
        // A link that leads nowhere is in the way.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !place.is_symlink() => return Ok(false),
        Err(error) => return Err(refused("read", place)(error)),
    };
    let (is_interrupted, is_half) = (place.join(RESTORING).is_dir(), is_half_in_place(place));
    entries.try_for_each(|entry| {
        let name = entry.map_err(refused("read", place))?.file_name();
        let name = name.to_string_lossy();
        let is_left = is_interrupted && name == RESTORING || is_half && name == SNAPSHOTS;
        if is_left || is_of_volume(&name) {
            Ok(())
        } else {
            Err(RestingFault::Occupied { directory: place.to_owned() })
        }
    })?;
    Ok(true)
}

/// Whether a restore was interrupted while it moved up what it had made: the snapshots went first, and a log never came.
fn is_half_in_place(place: &Path) -> bool {
    let restoring = place.join(RESTORING);
    restoring.is_dir()
        && !restoring.join(SNAPSHOTS).exists()
        && place.join(SNAPSHOTS).exists()
        && !place.join(LOG).exists()
}

/// Claims a directory in which a restore works.
pub(super) fn claim(directory: &Path) -> Result<RealDisk, RestingFault> {
    let disk = RealDisk::new(directory).map_err(refused("use", directory))?;
    disk.lock().map_err(|source| RestingFault::Open {
        directory: directory.to_owned(),
        source: OpenError::Locked(source),
    })?;
    Ok(disk)
}

/// Whether a volume on which nothing was written yet may hold something of this name: of its file system, of the system that serves it, or of
/// a node that was refused.
fn is_of_volume(name: &str) -> bool {
    const NAMES: [&str; 16] = [
        "lost+found",
        ".snapshot",
        ".snapshots",
        ".zfs",
        "aquota.user",
        "aquota.group",
        "quota.user",
        "quota.group",
        ".autorelabel",
        "System Volume Information",
        "$RECYCLE.BIN",
        ".Trashes",
        ".fseventsd",
        ".Spotlight-V100",
        ".DS_Store",
        "LOCK",
    ];
    NAMES.contains(&name) || name.starts_with(".Trash-")
}

pub(super) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn sync(directory: &Path) -> Result<(), RestingFault> {
    File::open(directory).and_then(|opened| opened.sync_all()).map_err(refused("sync", directory))
}
