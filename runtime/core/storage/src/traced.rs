//! A disk that notes what is done to it, for tests of the order in which things become durable.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::disk::{Disk, DiskFile};

/// A disk whose changes are noted in order.
#[derive(Clone)]
pub(super) struct Traced {
    disk: Arc<dyn Disk>,
    steps: Arc<Mutex<Vec<String>>>,
}

impl Traced {
    /// The disk, of which nothing is noted yet.
    pub(super) fn new(disk: impl Disk) -> Self {
        Self { disk: Arc::new(disk), steps: Arc::default() }
    }

    /// Notes something that is not done to the disk. The same several times on end is noted once.
    pub(super) fn note(&self, step: impl Into<String>) {
        let (mut steps, step) = (self.steps.lock().unwrap(), step.into());
        if steps.last() != Some(&step) {
            steps.push(step);
        }
    }

    /// What was noted since this was last asked.
    pub(super) fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.steps.lock().unwrap())
    }

    fn changed<T>(&self, deed: &str, path: &Path, changed: io::Result<T>) -> io::Result<T> {
        self.note(format!("{deed} {}", short(path)));
        changed
    }
}

/// A path without the zeros in front of numbers.
fn short(path: &Path) -> String {
    let part = |name: &std::ffi::OsStr| {
        let name = name.to_str().expect("the names of a store are text");
        name.trim_start_matches('0').to_owned()
    };
    let parts: Vec<_> = path.iter().map(part).collect();
    if parts.is_empty() { "the root".to_owned() } else { parts.join("/") }
}

impl Disk for Traced {
    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let file = self.disk.open(path, create)?;
        // It may get another name, but for what says how far it is.
        Ok(Box::new(TracedFile { disk: self.clone(), path: path.with_extension(""), file }))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        self.disk.list(directory)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.changed("make", directory, self.disk.create_directory(directory))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let renamed = self.disk.rename(from, to);
        self.note(format!("rename {} {}", short(from), short(to)));
        renamed
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.changed("remove", path, self.disk.remove(path))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.changed("sync names in", directory, self.disk.sync_directory(directory))
    }

    fn lock(&self) -> io::Result<()> {
        self.disk.lock()
    }

    fn unlock(&self) {
        self.note("unlock");
        self.disk.unlock();
    }
}

/// An open file.
struct TracedFile {
    disk: Traced,
    path: PathBuf,
    file: Box<dyn DiskFile>,
}

impl DiskFile for TracedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buffer)
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at_once(offset, buffer)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.file.read_cached(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.changed("write", &self.path, self.file.write_at(offset, bytes))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.changed("sync", &self.path, self.file.sync())
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.disk.changed("reserve", &self.path, self.file.reserve(length))
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.disk.changed("cut", &self.path, self.file.set_length(length))
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }
}
