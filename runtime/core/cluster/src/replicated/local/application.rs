//! The application's side of a replica: a [`StateMachine`], and the order in which its methods are called.
//!
//! It does not depend on the protocol that orders the entries, and removes no duplicates.

use std::io::{self, Read};
use std::sync::Arc;

use synod_protocols::{LogIndex, LogTime};

use crate::driver::Frozen;
use crate::replicated::local::readback;
use crate::state_machine::{Applied, StateMachine};

/// A state machine, and how far it has got.
pub struct Application<S> {
    pub machine: S,
    /// The last entry whose effect the state contains.
    pub applied: LogIndex,
    /// What the last restored snapshot holds and this version does not know, in words. Each idle service has one, so the pointer is thin.
    pub(crate) unknown: Option<Arc<String>>,
}

impl<S> Application<S> {
    /// The state before the first entry.
    pub const fn new(machine: S) -> Self {
        Self { machine, applied: LogIndex::ZERO, unknown: None }
    }

    /// The state as it is.
    pub const fn machine(&self) -> &S {
        &self.machine
    }

    /// The last entry whose effect the state contains.
    pub const fn applied(&self) -> LogIndex {
        self.applied
    }
}

impl<S: StateMachine> Application<S> {
    /// Begins the entry at `index`: expires what is due at its time.
    pub fn begin(&mut self, index: LogIndex, time: LogTime) {
        if self.machine.wake().is_some_and(|wake| wake <= time) {
            self.machine.expire(index, time);
        }
    }

    /// Applies the encoded command of the entry that has begun. `None`, and no change, if this version cannot read it.
    pub fn apply(&mut self, at: Applied, command: &[u8]) -> Option<S::Reply> {
        self.machine.apply_encoded(at, command)
    }

    /// Ends the entry at `index`, whatever it held.
    pub fn settle(&mut self, index: LogIndex, time: LogTime) {
        self.machine.note_time(time);
        self.machine.settled(index);
        self.applied = index;
    }

    /// A snapshot of the state. Writing it fails if it must not replace the log of `service`.
    pub fn snapshot(&self, service: &str) -> Frozen {
        readback::snapshot(&self.machine, service, self.unknown.clone())
    }

    /// The state in a snapshot that was taken at `index`.
    ///
    /// # Errors
    /// Those of [`StateMachine::restore`].
    pub fn restore(reader: &mut dyn Read, index: LogIndex) -> io::Result<Self> {
        let (mut machine, unknown) = readback::restore::<S>(reader)?;
        machine.restored(index);
        Ok(Self { machine, applied: index, unknown })
    }

    /// Puts a restored state in place, which adopts what is local to this node. Returns the state before.
    pub fn replace(&mut self, restored: Self) -> S {
        let mut previous = std::mem::replace(&mut self.machine, restored.machine);
        self.machine.adopt(&mut previous);
        (self.applied, self.unknown) = (restored.applied, restored.unknown);
        previous
    }

    /// Tells the state machine that nothing is applied any more.
    pub fn stop(&mut self) {
        self.machine.stopped();
    }
}
