//! The temporary folder of a fold. It holds all data, so only its owner can read it, and the next fold removes one that a kill left.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

const PREFIX: &str = "synod-fold.";
/// A subfolder that is created only after the folder is locked.
const DISK: &str = "disk";

/// Dropping it removes the folder.
pub(super) struct ScratchFolder {
    folder: TempDir,
    _lock: File,
}

impl ScratchFolder {
    pub(super) fn new(parent: &Path) -> io::Result<Self> {
        for entry in fs::read_dir(parent)?.flatten() {
            let path = entry.path();
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && path.join(DISK).exists()
                && let Ok(_abandoned) = lock(&path)
            {
                // It may belong to another user.
                let _ = fs::remove_dir_all(&path);
            }
        }
        let private = Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir_in(parent)?;
        let scratch = Self { _lock: lock(folder.path())?, folder };
        fs::create_dir(scratch.disk())?;
        Ok(scratch)
    }

    /// An empty folder.
    pub(super) fn disk(&self) -> PathBuf {
        self.folder.path().join(DISK)
    }
}

fn lock(folder: &Path) -> io::Result<File> {
    let file = File::open(folder)?;
    flock(&file, FlockOperation::NonBlockingLockExclusive)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_folder_removes_only_those_of_ended_folds() {
        let parent = tempfile::tempdir().unwrap();
        let [abandoned, foreign] = ["synod-fold.a/disk", "other/disk"].map(|it| parent.path().join(it));
        let running = ScratchFolder::new(parent.path()).unwrap();
        fs::create_dir_all(&abandoned).unwrap();
        fs::create_dir_all(&foreign).unwrap();
        let next = ScratchFolder::new(parent.path()).unwrap();
        assert_eq!([abandoned.exists(), foreign.exists(), running.disk().exists()], [false, true, true]);
        assert_eq!(fs::metadata(next.folder.path()).unwrap().permissions().mode() & 0o077, 0);
        drop((running, next));
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1);
    }
}
