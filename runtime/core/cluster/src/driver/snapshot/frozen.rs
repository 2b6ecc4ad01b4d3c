//! A state that no longer changes, on its way to a snapshot.

use std::fmt;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use synod_protocols::log::SnapshotMeta;
use synod_storage::{OlderRuns, OnWritten, ReadBack, Snapshots};
use synod_wire::address::MachineId;

/// Writes a state out, once.
trait Writing: FnOnce(&mut dyn Write) -> io::Result<()> + Send {}

impl<F: FnOnce(&mut dyn Write) -> io::Result<()> + Send> Writing for F {}

/// A state that no longer changes and can be written out on another thread.
pub struct Frozen {
    write: Box<dyn Writing>,
    /// Set if the state goes on reading the snapshot's file.
    #[doc(hidden)]
    pub read_back: Option<ReadBack>,
    /// Set if it writes only the changes since these.
    #[doc(hidden)]
    pub older: Option<OlderRuns>,
}

impl Frozen {
    /// A state that is written out by `write`.
    #[must_use]
    pub fn new(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Self {
        Self { write: Box::new(write), read_back: None, older: None }
    }

    /// Writes the state out.
    ///
    /// # Errors
    /// Those of `writer`.
    pub fn write_to(self, writer: &mut dyn Write) -> io::Result<()> {
        (self.write)(writer)
    }

    /// Writes it as a machine's snapshot, or as its next run. `done` gets the size of the whole state.
    #[doc(hidden)]
    pub fn store(self, snapshots: &Snapshots, machine: MachineId, meta: SnapshotMeta, done: OnWritten) {
        let Self { write, read_back, older } = self;
        let write = Box::new(move |writer: &mut dyn Write| {
            // On a thread that writes the snapshots of all machines.
            let written = catch_unwind(AssertUnwindSafe(|| write(writer)));
            written.unwrap_or_else(|_| {
                Err(io::Error::other("the application panicked while it wrote its state"))
            })
        });
        let Some(older) = older else { return snapshots.take_checked(machine, meta, write, read_back, done) };
        let read_back = read_back.expect("a state with runs reads their files");
        snapshots.flush(machine, (older, meta), write, read_back, done);
    }
}

impl fmt::Debug for Frozen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Frozen")
    }
}
