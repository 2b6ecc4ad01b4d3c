//! The hardware of a simulated node: a volume that can hang, and a clock that can be wrong.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::env::{Clock, Env, Spawner, Start};
use synod::internal::storage::{Disk, SimDisk, Worker};
use synod::protocols::Timestamp;

/// The folder of the records of stores and registers.
const KEYS: &str = "keys";

pub(super) type Files = Vec<(PathBuf, Vec<u8>)>;
type HeldJobs = Vec<(Arc<dyn Worker>, Start)>;

#[derive(Default)]
pub(super) struct Machine {
    pub(super) disk: Mutex<SimDisk>,
    /// The node's own volume, while it runs without it.
    pub(super) unmounted: Mutex<Option<SimDisk>>,
    pub(super) clock_offset_seconds: Mutex<i64>,
    /// How many new keys its Byzantine member has got.
    pub(super) key_number: Mutex<u8>,
    /// `Some` while the disk hangs.
    held: Mutex<Option<HeldJobs>>,
}

/// A part of the simulation's environment, with the faults of a machine.
struct Faulty<T: ?Sized>(Arc<Machine>, Arc<T>);

impl Machine {
    pub(super) fn env(self: &Arc<Self>, env: Env) -> Env {
        Env {
            clock: Arc::new(Faulty(self.clone(), env.clock)),
            spawner: Arc::new(Faulty(self.clone(), env.spawner)),
            disk: Some(Arc::new(self.disk.lock().clone())),
            ..env
        }
    }

    pub(super) fn hang(&self) {
        self.held.lock().get_or_insert_default();
    }

    pub(super) fn repair_disk(&self) {
        self.disk.lock().set_capacity(None);
        let held = self.held.lock().take();
        held.into_iter().flatten().for_each(|(worker, job)| worker.submit(job));
    }

    pub(super) fn lose_power(&self, seed: u64) {
        let mut disk = self.disk.lock();
        *disk = disk.crash(seed);
    }

    pub(super) fn copy_keys(&self) -> Files {
        let disk = self.disk.lock();
        let read = |name: PathBuf| {
            let path = Path::new(KEYS).join(name);
            let file = disk.open(&path, false).unwrap();
            let mut bytes = vec![0; file.length().unwrap() as usize];
            file.read_at(0, &mut bytes).unwrap();
            (path, bytes)
        };
        disk.list(Path::new(KEYS)).unwrap().into_iter().map(read).collect()
    }

    pub(super) fn put_keys_back(&self, files: &Files) {
        let (disk, folder) = (self.disk.lock(), Path::new(KEYS));
        disk.list(folder).unwrap().iter().for_each(|name| disk.remove(&folder.join(name)).unwrap());
        for (path, bytes) in files {
            let file = disk.open(path, true).unwrap();
            file.write_at(0, bytes).and_then(|()| file.sync()).unwrap();
        }
        disk.sync_directory(folder).unwrap();
    }
}

impl Clock for Faulty<dyn Clock> {
    fn now(&self) -> Timestamp {
        self.1.now()
    }

    fn wall(&self) -> Duration {
        let (wall, offset) = (self.1.wall(), *self.0.clock_offset_seconds.lock());
        Duration::new(wall.as_secs().saturating_add_signed(offset), wall.subsec_nanos())
    }
}

impl Spawner for Faulty<dyn Spawner> {
    fn places(&self) -> usize {
        self.1.places()
    }

    fn start_at(&self, place: usize, start: Start) {
        self.1.start_at(place, start);
    }

    fn wake_delay(&self) -> Duration {
        self.1.wake_delay()
    }

    fn worker(&self, name: &str) -> io::Result<Arc<dyn Worker>> {
        Ok(Arc::new(Faulty(self.0.clone(), self.1.worker(name)?)))
    }
}

impl Worker for Faulty<dyn Worker> {
    fn submit(&self, job: Start) {
        if let Some(held) = &mut *self.0.held.lock() {
            return held.push((self.1.clone(), job));
        }
        self.1.submit(job);
    }

    fn continue_with_sync(&self, rest: Start) {
        self.1.continue_with_sync(rest);
    }
}
