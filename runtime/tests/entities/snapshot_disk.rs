//! A disk whose snapshots fail while the log goes on.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use synod::internal::storage::{Disk, DiskFile};

/// The changing operations of a small merge: cut, three writes, sync, three for the index, rename, and sync of the directory.
pub(crate) const MERGE_STEPS: u64 = 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SnapshotTrouble {
    #[default]
    None,
    /// After so many further operations, the rest fail. Kill the node then.
    StopsAfter(u64),
    Stopped,
    /// A file takes only its first write.
    Full,
    /// All that follows the first chunk is acknowledged, but stored wrongly.
    Garbles,
    /// An index cannot be removed.
    KeepsIndexes,
}

/// Which parts of snapshots can be read without waiting.
#[derive(Clone, Copy, Default)]
pub(crate) enum PageCache {
    #[default]
    Empty,
    Half,
    Full,
}

/// A disk, or one of its files.
pub(crate) struct Troubled<T> {
    pub(crate) inner: T,
    pub(crate) trouble: Arc<Mutex<SnapshotTrouble>>,
    /// Of snapshots and their indexes.
    pub(crate) bytes_read: Arc<AtomicU64>,
    /// How often the cache of a snapshot was dropped from its start.
    pub(crate) cache_drops: Arc<AtomicU64>,
    pub(crate) page_cache: Arc<Mutex<PageCache>>,
    /// What the disk reports, also after a restart. A node that starts with `None` does not ask again.
    pub(crate) free_bytes: Arc<Mutex<Option<u64>>>,
}

impl<T> Troubled<T> {
    fn step(&self) -> io::Result<SnapshotTrouble> {
        let mut trouble = self.trouble.lock();
        if let SnapshotTrouble::StopsAfter(left) = *trouble {
            *trouble = left.checked_sub(1).map_or(SnapshotTrouble::Stopped, SnapshotTrouble::StopsAfter);
        }
        Some(*trouble)
            .filter(|it| *it != SnapshotTrouble::Stopped)
            .ok_or_else(|| io::Error::other("it has stopped"))
    }

    fn step_in(&self, path: &Path) -> io::Result<()> {
        if path.starts_with("snapshots") { self.step().map(drop) } else { Ok(()) }
    }
}

impl Disk for Troubled<Arc<dyn Disk>> {
    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let (inner, bytes_read) = (self.inner.open(path, create)?, self.bytes_read.clone());
        let is_merged = path.extension().is_some_and(|it| it == "draft" || it == "index");
        let trouble = if is_merged { self.trouble.clone() } else { Arc::default() };
        Ok(if path.starts_with("snapshots") {
            Box::new(Troubled {
                inner,
                trouble,
                bytes_read,
                cache_drops: self.cache_drops.clone(),
                page_cache: self.page_cache.clone(),
                free_bytes: Arc::default(),
            })
        } else {
            inner
        })
    }

    fn free_bytes(&self) -> Option<u64> {
        *self.free_bytes.lock()
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        self.inner.list(directory)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.inner.create_directory(directory)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step_in(to).and_then(|()| self.inner.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let is_index = path.extension().is_some_and(|it| it == "index");
        if is_index && *self.trouble.lock() == SnapshotTrouble::KeepsIndexes {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.step_in(path).and_then(|()| self.inner.remove(path))
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.step_in(path).and_then(|()| self.inner.sync_directory(path))
    }

    fn lock(&self) -> io::Result<()> {
        self.inner.lock()
    }

    fn unlock(&self) {
        self.inner.unlock();
    }
}

impl DiskFile for Troubled<Box<dyn DiskFile>> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.bytes_read.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        self.inner.read_at(offset, buffer)
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read_at_once(offset, buffer)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        match *self.page_cache.lock() {
            PageCache::Empty => false,
            PageCache::Half => self.inner.read_cached(offset, buffer),
            PageCache::Full => self.inner.read_at(offset, buffer).is_ok(),
        }
    }

    fn drop_cached(&self, offset: u64, _length: u64) {
        self.cache_drops.fetch_add(u64::from(offset == 0), Ordering::Relaxed);
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        match self.step()? {
            SnapshotTrouble::Full if offset > 0 => Err(io::ErrorKind::StorageFull.into()),
            SnapshotTrouble::Garbles if offset > 32 => self.inner.write_at(offset, &vec![0xA5; bytes.len()]),
            _ => self.inner.write_at(offset, bytes),
        }
    }

    fn sync(&self) -> io::Result<()> {
        self.step().and_then(|_| self.inner.sync())
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.inner.reserve(length)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.step().and_then(|_| self.inner.set_length(length))
    }

    fn length(&self) -> io::Result<u64> {
        self.inner.length()
    }
}
