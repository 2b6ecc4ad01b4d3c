//! A disk on which saved documents cannot be written for a while. The log keeps working.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use synod::internal::storage::{Disk, DiskFile};
use synod::node::LogOptions;

pub(super) struct FailingDisk {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) is_full: Arc<AtomicBool>,
}

impl Disk for FailingDisk {
    fn log_options(&self) -> LogOptions {
        LogOptions::sim()
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        if create && self.is_full.load(Ordering::Relaxed) && path.to_string_lossy().starts_with("config.") {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.disk.open(path, create)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        self.disk.list(directory)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.disk.create_directory(directory)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.disk.sync_directory(directory)
    }

    fn lock(&self) -> io::Result<()> {
        self.disk.lock()
    }

    fn unlock(&self) {
        self.disk.unlock();
    }
}
