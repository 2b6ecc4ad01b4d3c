//! Parts of records that are in the keyed store or in a snapshot instead of memory.
//!
//! Not what makes entities durable: logs and snapshots do, and a node that starts writes its pages anew. A page never changes, and is deleted
//! when the last record drops it. So a snapshot that is being written still reads the pages of its moment.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use synod_storage::{Change, Keys, SnapshotFile, Store, StoreFailure, WriteFault};
use synod_telemetry::{Gauge, Metrics};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

/// The pages of all shards of a node.
pub(crate) struct Pages {
    keys: Keys,
    store: Store,
    machine: MachineId,
    last: AtomicU64,
    /// Pages that no record needs any more.
    dropped: Mutex<Vec<u64>>,
    bytes: Gauge,
}

/// Bytes on the disk.
pub(crate) struct RecordPage {
    place: PagePlace,
    pub(crate) length: usize,
}

enum PagePlace {
    Keyed { pages: Arc<Pages>, number: u64 },
    Snapshot { file: Arc<SnapshotFile>, position: u64 },
}

impl Pages {
    /// Deletes the pages of the last process.
    pub(crate) fn new(keys: Keys, store: Store, metrics: &Metrics) -> Arc<Self> {
        let machine = MachineId::of("entities", "pages");
        if !keys.is_empty(machine) {
            // What stays after a failure is overwritten, or deleted at the next start.
            keys.remove(machine, drop);
        }
        let bytes =
            metrics.gauge("synod_entity_paged_bytes", "Bytes of entities that are on disk and not in memory");
        Arc::new(Self { keys, store, machine, last: AtomicU64::new(0), dropped: Mutex::default(), bytes })
    }

    /// Writes a page for each value.
    pub(crate) async fn write(self: &Arc<Self>, values: Vec<Bytes>) -> Result<Vec<RecordPage>, WriteFault> {
        let page = |value: Bytes| {
            let (number, length) = (self.last.fetch_add(1, Ordering::Relaxed), value.len());
            self.bytes.inc_by(length as i64);
            (
                RecordPage { place: PagePlace::Keyed { pages: self.clone(), number }, length },
                self.change(number, Some(value)),
            )
        };
        let (pages, changes) = values.into_iter().map(page).unzip();
        let (done, written) = oneshot::channel();
        self.keys.write(changes, move |result| drop(done.send(result)));
        written.await.unwrap_or(Err(WriteFault::Failed)).map(|()| pages)
    }

    /// Deletes the pages that were dropped.
    pub(crate) fn sweep(&self) {
        // Under the lock, so that no sweep returns before an earlier one has submitted its deletions.
        let mut dropped = self.dropped.lock();
        for some in std::mem::take(&mut *dropped).chunks(4_096) {
            self.keys.write(some.iter().map(|number| self.change(*number, None)).collect(), drop);
        }
    }

    /// Runs `work` where it may call [`RecordPage::read`]. `None` if the node has ended.
    pub(crate) async fn on_reader<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        self.keys.on_reader(move || drop(done.send(work())));
        result.await.ok()
    }

    fn change(&self, number: u64, value: Option<Bytes>) -> Change {
        Change { machine: self.machine, key: Bytes::copy_from_slice(&number.to_be_bytes()), value }
    }
}

impl RecordPage {
    pub(super) const fn in_snapshot(file: Arc<SnapshotFile>, position: u64, length: usize) -> Self {
        Self { place: PagePlace::Snapshot { file, position }, length }
    }

    /// Blocks. A page of the keyed store that cannot be read makes the node fail, as only a restart brings it back.
    pub(crate) fn read(&self) -> io::Result<Bytes> {
        let (Pages { keys, store, machine, .. }, number) = match &self.place {
            PagePlace::Keyed { pages, number } => (&**pages, number),
            PagePlace::Snapshot { file, position } => return file.read(*position, self.length),
        };
        let reason = match keys.read_blocking(*machine, &number.to_be_bytes()) {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) => "a record is missing".to_owned(),
            Err(fault) => fault.to_string(),
        };
        store.give_up(StoreFailure::Record { reason: reason.clone() });
        Err(io::Error::other(reason))
    }
}

impl Drop for RecordPage {
    fn drop(&mut self) {
        if let PagePlace::Keyed { pages, number } = &self.place {
            pages.bytes.dec_by(self.length as i64);
            pages.dropped.lock().push(*number);
        }
    }
}
