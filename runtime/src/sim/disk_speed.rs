//! The virtual time that a simulated machine needs for the bytes that it reads and writes, and for its syncs.
//!
//! Not a queue of the device: each worker has the whole speed, and only its own jobs wait for each other.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// The speed of a simulated machine's disk, across its restarts. By default bytes and syncs take no time. Clones are the same one.
#[derive(Clone, Debug, Default)]
pub struct DiskSpeed(Arc<Mutex<DiskTimes>>);

#[derive(Debug, Default)]
struct DiskTimes {
    sync: Duration,
    usual: u64,
    /// The last entry of a worker counts.
    by_worker: Vec<(&'static str, u64)>,
}

impl DiskSpeed {
    /// Lets each disk thread read and write so many bytes a second, from its next job on. Zero lifts the limit.
    pub fn set(&self, bytes_per_second: u64) {
        let mut times = self.0.lock();
        times.usual = bytes_per_second;
        times.by_worker.clear();
    }

    /// The same for the workers of one name, such as `snapshots`, until the next [`set`](Self::set).
    #[doc(hidden)]
    pub fn set_for(&self, worker: &'static str, bytes_per_second: u64) {
        self.0.lock().by_worker.push((worker, bytes_per_second));
    }

    /// Lets each further sync of the log and of the keyed store take so long. A crash during a sync loses its writes.
    ///
    /// These are the syncs for which callers wait. Snapshots only take the time of their bytes.
    pub fn set_sync_time(&self, time: Duration) {
        self.0.lock().sync = time;
    }

    pub(super) fn sync_time(&self) -> Duration {
        self.0.lock().sync
    }

    /// `None` if the worker has no limit.
    pub(super) fn time_for(&self, worker: &str, bytes: u64) -> Option<Duration> {
        let rates = self.0.lock();
        let rate = rates.by_worker.iter().rfind(|it| it.0 == worker).map_or(rates.usual, |it| it.1);
        bytes.saturating_mul(1_000_000).checked_div(rate).map(Duration::from_micros)
    }
}
