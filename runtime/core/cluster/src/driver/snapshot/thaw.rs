//! A snapshot on its way to become an application's state again: read beside the driver's thread, put in place on it.

use std::any::Any;
use std::fmt;
use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};

use synod_protocols::log::SnapshotMeta;
use synod_storage::{SnapshotContent, SnapshotFault, Snapshots};
use synod_wire::address::MachineId;

/// Reads a state, once.
trait Reading: FnOnce(&SnapshotMeta, &mut dyn Read) -> io::Result<Thawed> + Send {}

impl<F: FnOnce(&SnapshotMeta, &mut dyn Read) -> io::Result<Thawed> + Send> Reading for F {}

/// Opens a state that goes on reading the snapshot's file.
type OpenState = Box<dyn Fn(&SnapshotMeta, &mut SnapshotContent) -> io::Result<Thawed> + Send>;

/// A state that was read or not understood, or a fault of the disk and the means for another attempt.
pub(crate) type ThawAttempt = Result<io::Result<(SnapshotMeta, Thawed)>, (SnapshotFault, Thaw)>;

/// What can read a snapshot of an application on another thread, without changing the application.
pub struct Thaw {
    read: Box<dyn Reading>,
    /// Replaces `read` where the snapshot is in a file.
    pub(crate) open: Option<OpenState>,
}

/// A state that was read and waits to take the place of the present one.
pub struct Thawed {
    put: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>,
}

/// Why a snapshot did not become a state.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ThawFault {
    /// The disk's side.
    #[error(transparent)]
    Snapshot(#[from] SnapshotFault),
    /// The application's side.
    #[error("the application does not understand the snapshot: {0}")]
    Application(#[from] io::Error),
}

impl Thaw {
    /// A state that is read by `read`.
    #[must_use]
    pub fn new(
        read: impl FnOnce(&SnapshotMeta, &mut dyn Read) -> io::Result<Thawed> + Send + 'static,
    ) -> Self {
        Self { read: Box::new(read), open: None }
    }

    /// Reads the state.
    ///
    /// # Errors
    /// When the bytes cannot be read or are no snapshot of this application, or it panics.
    pub fn read(self, meta: &SnapshotMeta, reader: &mut dyn Read) -> io::Result<Thawed> {
        without_panic(|| (self.read)(meta, reader))
    }

    /// Reads a machine's newest snapshot. `done` runs on a worker of the snapshots.
    #[doc(hidden)]
    pub fn read_newest(
        self,
        snapshots: &Snapshots,
        machine: MachineId,
        done: Box<dyn FnOnce(ThawAttempt) + Send>,
    ) {
        if self.open.is_none() {
            return snapshots.load(machine, move |loaded| {
                done(match loaded {
                    Ok((meta, mut body)) => Ok(self.read(&meta, &mut body).map(|thawed| (meta, thawed))),
                    Err(fault) => Err((fault, self)),
                });
            });
        }
        let files = snapshots.clone();
        snapshots.submit(move || {
            let open = self.open.as_ref().expect("it was there");
            let attempt = match files.stream(machine, |meta, content| without_panic(|| open(meta, content))) {
                Ok((meta, thawed)) => Ok(thawed.map(|thawed| (meta, thawed))),
                Err(fault) => Err((fault, self)),
            };
            files.conclude_job(Box::new(move || done(attempt)));
        });
    }
}

/// The thread reads the snapshots of all machines.
fn without_panic(read: impl FnOnce() -> io::Result<Thawed>) -> io::Result<Thawed> {
    catch_unwind(AssertUnwindSafe(read))
        .unwrap_or_else(|_| Err(io::Error::other("it panicked while it read its state")))
}

impl Thawed {
    /// A state that takes the place of the present one when `put` is called, on the driver's thread. It has to be quick, and gives what is no
    /// longer needed, which is dropped on another thread.
    #[must_use]
    pub fn new<T: Send + 'static>(put: impl FnOnce() -> T + Send + 'static) -> Self {
        Self { put: Box::new(move || Box::new(put())) }
    }

    /// Puts the state in place; gives what it replaced.
    pub fn put(self) -> Box<dyn Any + Send> {
        (self.put)()
    }
}

impl fmt::Debug for Thaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Thaw")
    }
}

impl fmt::Debug for Thawed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Thawed")
    }
}
