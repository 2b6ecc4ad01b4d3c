//! The handle to a keyed store: callers on any thread submit, workers write and read.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::StoreId;
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::disk::DiskFile;
use crate::keys::memory::pending::Awaited;
use crate::keys::memory::tree::ValuePlace;
use crate::keys::options::{Change, KeysReport, OpenKeys};
use crate::keys::record::{KeyRecord, RECORD_HEADER, RecordAction, SegmentSeal};
use crate::keys::repair::open_or_replace;
use crate::keys::segment::{directory, segment_path};
use crate::keys::shared::SharedKeys;
use crate::keys::submission::Work;
use crate::log::{LogFailure, OpenError, ReadFault, WriteFault};

/// Records by key, apart for each machine; clones share it. Nothing here blocks but [`Keys::open`].
///
/// All methods see the writes that were submitted before, durable or not. After a write has failed they see it too, as what became of it is
/// unknown.
#[derive(Clone)]
pub struct Keys(Arc<SharedKeys>);

impl Keys {
    /// Opens the store of a disk. Blocks: it belongs in a job of a worker. A store has no files before its first write.
    ///
    /// # Errors
    /// [`OpenError`]; nothing was changed, unless the store was damaged and set aside.
    pub fn open(request: OpenKeys) -> Result<(Self, KeysReport), OpenError> {
        let (appender, view, report) = open_or_replace(&request)?;
        let shared = Arc::new(SharedKeys::new(request.writer, request.reader, appender, view));
        shared.tend_soon();
        Ok((Self(shared), report))
    }

    /// The store's own name. Another one means that what was acknowledged under the first is gone.
    #[must_use]
    pub fn store(&self) -> StoreId {
        self.0.store
    }

    /// Writes all changes or none, after all earlier writes, and makes them durable; `done` runs on the writer then. Of two changes of one key
    /// the later one counts. If the write is refused at once, `done` runs before this returns.
    ///
    /// # Errors
    /// [`WriteFault`] is given to `done`. After [`WriteFault::NoSpace`] and [`WriteFault::TooLarge`] nothing has changed and the store goes on;
    /// deletions have room of their own on a full disk.
    pub fn write(&self, changes: Vec<Change>, done: impl FnOnce(Result<(), WriteFault>) + Send + 'static) {
        self.0.submit(Work::Changes(changes), Box::new(done));
    }

    /// Deletes all records of a machine, as [`Keys::write`] deletes one. The machine may write again.
    ///
    /// # Errors
    /// As [`Keys::write`].
    pub fn remove(&self, machine: MachineId, done: impl FnOnce(Result<(), WriteFault>) + Send + 'static) {
        self.0.submit(Work::Remove(machine), Box::new(done));
    }

    /// Whether there is a record of this key.
    #[must_use]
    pub fn contains(&self, machine: MachineId, key: &[u8]) -> bool {
        self.0.view.lock().contains(machine, key)
    }

    /// Reads the value of a key. `done` runs on the reader, or before this returns when memory has the answer.
    ///
    /// # Errors
    /// [`ReadFault`] is given to `done`: the disk failed, or the store has ended.
    pub fn read(
        &self,
        machine: MachineId,
        key: &[u8],
        done: impl FnOnce(Result<Option<Bytes>, ReadFault>) + Send + 'static,
    ) {
        if self.0.has_ended() {
            let source = io::Error::other("the store has failed or was closed");
            return done(Err(ReadFault::Io { path: directory().into(), offset: 0, source }));
        }
        match self.locate(machine, key) {
            Err(known) => done(Ok(known)),
            Ok((value, file)) => {
                let (store, key) = (self.store(), Bytes::copy_from_slice(key));
                self.0
                    .reader
                    .submit(Box::new(move || done(load(&*file, store, machine, &key, value).map(Some))));
            }
        }
    }

    /// Reads the value of a key on this thread, which has to be a worker's.
    pub fn read_blocking(&self, machine: MachineId, key: &[u8]) -> Result<Option<Bytes>, ReadFault> {
        match self.locate(machine, key) {
            Err(known) => Ok(known),
            Ok((value, file)) => load(&*file, self.store(), machine, key, value).map(Some),
        }
    }

    /// Runs a job on the worker that reads.
    pub fn on_reader(&self, job: impl FnOnce() + Send + 'static) {
        self.0.reader.submit(Box::new(job));
    }

    /// Where a value is on the disk, or what memory knows of it.
    fn locate(
        &self,
        machine: MachineId,
        key: &[u8],
    ) -> Result<(ValuePlace, Arc<dyn DiskFile>), Option<Bytes>> {
        let view = self.0.view.lock();
        match view.pending.find(machine, key) {
            Awaited::Value(value) => Err(Some(value)),
            Awaited::Absent => Err(None),
            Awaited::Unchanged => view.index.find(machine, key).ok_or(None).map(|value| {
                let segment = view.index.segments.get(&value.record.segment);
                (value, Arc::clone(&segment.expect("a segment stays as long as the index leads to it").file))
            }),
        }
    }

    /// The first `limit` keys of a machine that begin with `prefix`, in order; after `after`, if it is given.
    #[must_use]
    pub fn scan(&self, machine: MachineId, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        self.0.view.lock().scan(machine, prefix, after, limit)
    }

    /// The number of keys of a machine.
    #[must_use]
    pub fn len(&self, machine: MachineId) -> usize {
        self.0.view.lock().len(machine)
    }

    /// Whether a machine has no keys.
    #[must_use]
    pub fn is_empty(&self, machine: MachineId) -> bool {
        self.len(machine) == 0
    }

    /// The space that the records of all machines take on the disk, overwritten ones included.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        let view = self.0.view.lock();
        view.index.segments.values().map(|segment| u64::from(segment.length)).sum()
    }

    /// Begins a new segment, and moves the live records out of all earlier ones. Gives its number, or `None` if the disk is full or fails.
    pub async fn retire_segments(&self) -> Option<u64> {
        let (done, number) = oneshot::channel();
        self.0.run_on_writer(move |shared| _ = done.send(shared.retire_segments()));
        number.await.ok()?
    }

    /// All segments before this one are removed.
    pub async fn oldest_segment(&self) -> Option<u64> {
        let (done, number) = oneshot::channel();
        self.0.run_on_writer(move |shared| _ = done.send(shared.oldest_segment()));
        number.await.ok()?
    }

    /// Completes when the store has failed for good; never, when it is closed before.
    pub fn failed(&self) -> impl Future<Output = LogFailure> + Send + use<> {
        let mut failure = self.0.failure();
        async move {
            loop {
                if let Some(failure) = &*failure.borrow_and_update() {
                    return failure.clone();
                }
                if failure.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        }
    }

    /// Ends the store after everything submitted before; it accepts nothing any more, whatever handles there still are. `done` runs on the writer.
    ///
    /// # Errors
    /// [`WriteFault::Failed`] is given to `done`.
    pub fn close(&self, done: impl FnOnce(Result<(), WriteFault>) + Send + 'static) {
        self.0.run_on_writer(|shared| done(shared.close()));
    }
}

/// Reads a value back, and checks that it is what was written for this key.
fn load(
    file: &dyn DiskFile,
    store: StoreId,
    machine: MachineId,
    key: &[u8],
    value: ValuePlace,
) -> Result<Bytes, ReadFault> {
    let place = value.record;
    let (path, offset): (PathBuf, _) = (segment_path(place.segment), u64::from(place.offset));
    let mut bytes = vec![0; value.record_bytes(key) as usize];
    match file.read_at(offset, &mut bytes) {
        Ok(read) => bytes.truncate(read),
        Err(source) => return Err(ReadFault::Io { path, offset, source }),
    }
    let seal = SegmentSeal::new(store, place.segment);
    let is_whole = KeyRecord::decode(&bytes, seal, place.offset).is_some_and(|record| {
        (record.action, record.machine, record.key) == (RecordAction::Put, machine, key)
    });
    if !is_whole {
        return Err(ReadFault::Damaged { path, offset });
    }
    Ok(Bytes::from(bytes).slice(RECORD_HEADER + key.len()..))
}
