//! The simulated disk itself and its switches.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use synod_protocols::prng::Prng;

use crate::disk::{Disk, DiskFile};
use crate::log_options::LogOptions;
use crate::sim_disk::content::{FileContent, SECTOR};
use crate::sim_disk::faults::{DiskCosts, DiskFaults};
use crate::sim_disk::names::DirectoryTree;

/// A disk in memory. Clones share it and belong to the same process; what the next process gets comes from
/// [`SimDisk::restart`] or [`SimDisk::crash`], after which this process's handles and files fail.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    process: u64,
}

#[derive(Debug, Default)]
struct State {
    process: u64,
    names: DirectoryTree,
    files: BTreeMap<u64, FileContent>,
    last_file: u64,
    /// How many handles a file has: it lives on without a name while it has any.
    handles: BTreeMap<u64, u64>,
    capacity: Option<u64>,
    writes_fail: bool,
    refuses_files: bool,
    refuses_reads: bool,
    /// What cannot be read of files.
    unreadable: BTreeMap<u64, Range<u64>>,
    /// Which sync fails, counted from the first one.
    failing_sync: Option<u64>,
    misdirect: Option<u64>,
    drop_write: bool,
    stop_after: Option<u64>,
    faults: DiskFaults,
    costs: DiskCosts,
    bytes_read: u64,
}

impl SimDisk {
    /// Takes the power away: of what was not synced the seed decides, for each write, whether it is lost, kept or torn at
    /// sectors, and for each directory, which of the last changes are undone. Gives the disk to the next process.
    #[must_use]
    pub fn crash(&self, seed: u64) -> Self {
        let mut state = self.state.lock();
        let State { names, files, faults, .. } = &mut *state;
        let mut prng = Prng::fork(seed, 0xD15C);
        faults.crashes += 1;
        names.crash(&mut prng, faults);
        files.retain(|id, _| names.uses(*id));
        for content in files.values_mut() {
            content.crash(&mut prng, faults);
        }
        self.next_process(state)
    }

    /// Ends the process and leaves the power on: everything written is still there, durable or not. Gives the disk to the next
    /// process.
    #[must_use]
    pub fn restart(&self) -> Self {
        self.next_process(self.state.lock())
    }

    /// Lets the next sync of a file fail; what it was to make durable stays visible and is lost by the next power loss.
    pub fn fail_next_sync(&self) {
        self.fail_sync_after(0);
    }

    /// Lets a sync of a file fail in that way once so many have succeeded.
    pub fn fail_sync_after(&self, syncs: u64) {
        let mut state = self.state.lock();
        state.failing_sync = Some(state.costs.syncs + syncs + 1);
    }

    /// Lets every write fail from here on.
    pub fn fail_writes(&self) {
        self.state.lock().writes_fail = true;
    }

    /// Lets writes succeed again.
    pub fn heal_writes(&self) {
        self.state.lock().writes_fail = false;
    }

    /// Lets no file be opened, as when a process has too many of them, or lets them be opened again.
    pub fn refuse_files(&self, refuses: bool) {
        self.state.lock().refuses_files = refuses;
    }

    /// Lets nothing be read, as when the machine has no memory left, or lets it be read again.
    pub fn refuse_reads(&self, refuses: bool) {
        self.state.lock().refuses_reads = refuses;
    }

    /// Limits the sum of the lengths of all files; `None` lifts the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// Flips the bits of `mask` at `offset` of a file; false when there is no such byte.
    pub fn flip(&self, path: &Path, offset: u64, mask: u8) -> bool {
        let mut state = self.state.lock();
        let Some(id) = state.names.find(path) else { return false };
        let flipped = state.files.get_mut(&id).is_some_and(|content| content.flip(offset, mask));
        state.faults.bytes_flipped += u64::from(flipped);
        flipped
    }

    /// Lets no byte of a file be read any more; false when there is no such file.
    pub fn fail_reads(&self, path: &Path) -> bool {
        self.lose(path, 0..u64::MAX)
    }

    /// Lets the sector of a file in which the byte at `offset` stands not be read any more; false when there is no such file.
    pub fn fail_sector(&self, path: &Path, offset: u64) -> bool {
        let start = offset - offset % SECTOR;
        self.lose(path, start..start + SECTOR)
    }

    /// Lets the next write go to `offset` of its file instead, and be acknowledged.
    pub fn misdirect_next_write(&self, offset: u64) {
        self.state.lock().misdirect = Some(offset);
    }

    /// Lets the next write go nowhere, and be acknowledged.
    pub fn drop_next_write(&self) {
        self.state.lock().drop_write = true;
    }

    /// Lets every changing operation after the next `operations` fail without effect, until the next process.
    pub fn stop_after(&self, operations: u64) {
        let mut state = self.state.lock();
        state.stop_after = Some(state.costs.operations + operations);
    }

    /// Faults injected so far.
    #[must_use]
    pub fn faults(&self) -> DiskFaults {
        self.state.lock().faults
    }

    /// Operations so far.
    #[must_use]
    pub fn costs(&self) -> DiskCosts {
        self.state.lock().costs
    }

    /// Bytes read and written so far.
    pub fn bytes_moved(&self) -> u64 {
        let state = self.state.lock();
        state.bytes_read + state.costs.bytes
    }

    /// How many files are open.
    #[must_use]
    pub fn open_files(&self) -> u64 {
        self.state.lock().handles.values().sum()
    }

    /// The sum of the lengths of all files that have a name.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.state.lock().used()
    }

    fn lose(&self, path: &Path, bytes: Range<u64>) -> bool {
        let mut state = self.state.lock();
        let found = state.names.find(path);
        state.unreadable.extend(found.map(|id| (id, bytes)));
        found.is_some()
    }

    fn open_file(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let found = self.alive()?.names.find(path);
        if self.state.lock().refuses_files {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, "too many open files"));
        }
        let id = match found {
            Some(id) => id,
            None if create => {
                let mut state = self.changing()?;
                if !state.names.has_directory(path.parent().unwrap_or(Path::new(""))) {
                    return Err(ErrorKind::NotFound.into());
                }
                state.last_file += 1;
                let id = state.last_file;
                state.names.create(path, id);
                state.files.insert(id, FileContent::default());
                id
            }
            None => return Err(ErrorKind::NotFound.into()),
        };
        *self.state.lock().handles.entry(id).or_default() += 1;
        Ok(Box::new(SimFile { disk: self.clone(), id }))
    }

    fn next_process(&self, mut state: MutexGuard<'_, State>) -> Self {
        state.process += 1;
        state.stop_after = None;
        Self { state: Arc::clone(&self.state), process: state.process }
    }

    fn alive(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state.lock();
        if state.process == self.process { Ok(state) } else { Err(io::Error::other("the process has ended")) }
    }

    /// As [`Self::alive`], for an operation that changes something.
    fn changing(&self) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.alive()?;
        if state.stop_after.is_some_and(|last| state.costs.operations >= last) {
            return Err(io::Error::other("the disk has stopped"));
        }
        state.costs.operations += 1;
        Ok(state)
    }
}

impl State {
    fn used(&self) -> u64 {
        self.files.iter().filter(|(id, _)| self.names.uses(**id)).map(|(_, content)| content.length()).sum()
    }

    fn make_room(&mut self, id: u64, length: u64) -> io::Result<()> {
        let grown = length.saturating_sub(self.files.get(&id).map_or(0, FileContent::length));
        if grown > 0 && self.capacity.is_some_and(|capacity| self.used() + grown > capacity) {
            self.faults.space_refused += 1;
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn forget_unused(&mut self) {
        let Self { names, handles, files, .. } = self;
        files.retain(|id, _| names.uses(*id) || handles.contains_key(id));
    }

    fn content(&mut self, id: u64) -> &mut FileContent {
        self.files.entry(id).or_default()
    }
}

impl Disk for SimDisk {
    fn log_options(&self) -> LogOptions {
        // Small, and with room for whatever a real log takes.
        LogOptions { segment_bytes: 17 << 20, ..LogOptions::sim() }
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let waits = u64::from(self.state.lock().refuses_files);
        self.state.lock().costs.waits += waits;
        self.open_file(path, create)
    }

    fn open_at_once(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open_file(path, true)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(self.alive()?.names.list(directory))
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.changing()?.names.create_directory(directory);
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.changing()?;
        if state.names.rename(from, to) { Ok(()) } else { Err(ErrorKind::NotFound.into()) }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.changing()?;
        state.names.find(path).ok_or(ErrorKind::NotFound)?;
        state.names.remove(path);
        Ok(())
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut state = self.changing()?;
        state.costs.directory_syncs += 1;
        state.names.sync(directory);
        state.forget_unused();
        Ok(())
    }

    fn lock(&self) -> io::Result<()> {
        // Processes follow one another: the earlier one's handles have failed before the next one has any.
        self.alive().map(drop)
    }

    fn unlock(&self) {}
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    id: u64,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut state = self.disk.state.lock();
        if let Some(handles) = state.handles.get_mut(&self.id) {
            *handles -= 1;
            if *handles == 0 {
                state.handles.remove(&self.id);
                state.forget_unused();
            }
        }
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.disk.alive()?;
        state.costs.reads += 1;
        let end = offset + buffer.len() as u64;
        if state.unreadable.get(&self.id).is_some_and(|lost| lost.start < end && offset < lost.end) {
            state.faults.reads_failed += 1;
            return Err(io::Error::new(ErrorKind::InvalidData, "the disk failed to read"));
        }
        if state.refuses_reads {
            return Err(io::Error::new(ErrorKind::OutOfMemory, "there is no memory to read into"));
        }
        let length = state.content(self.id).read(offset, buffer);
        state.bytes_read += length as u64;
        Ok(length)
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read_at(offset, buffer)
    }

    /// The cache has every second part, by its file and offset.
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let is_cached = Prng::fork(self.id, offset).chance(0.5);
        is_cached && self.read_at(offset, buffer).is_ok_and(|length| length == buffer.len())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.disk.changing()?;
        if state.writes_fail {
            state.faults.writes_failed += 1;
            return Err(io::Error::other("the disk failed to write"));
        }
        state.costs.writes += 1;
        state.costs.bytes += bytes.len() as u64;
        if std::mem::take(&mut state.drop_write) {
            state.faults.writes_dropped += 1;
            return Ok(());
        }
        let misdirected = state.misdirect.take();
        state.faults.writes_misdirected += u64::from(misdirected.is_some());
        let offset = misdirected.unwrap_or(offset);
        state.make_room(self.id, offset + bytes.len() as u64)?;
        state.content(self.id).write(offset, bytes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.changing()?;
        state.costs.syncs += 1;
        let count = state.costs.syncs;
        if state.failing_sync.take_if(|failing| *failing == count).is_some() {
            state.faults.syncs_failed += 1;
            state.content(self.id).fail_sync();
            return Err(io::Error::other("the disk failed to sync"));
        }
        state.content(self.id).sync();
        Ok(())
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        let mut state = self.disk.changing()?;
        state.make_room(self.id, length)?;
        let length = length.max(state.content(self.id).length());
        state.content(self.id).set_length(length);
        Ok(())
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        let mut state = self.disk.changing()?;
        state.make_room(self.id, length)?;
        state.content(self.id).set_length(length);
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.disk.alive()?.content(self.id).length())
    }
}
