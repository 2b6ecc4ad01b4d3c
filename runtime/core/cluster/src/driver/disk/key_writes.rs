//! The writes of all machines of a driver to the store of records by key: one at a time, while the next one gathers.

use std::time::Duration;

use synod_protocols::{Timestamp, WriteId};
use synod_storage::{Change, Keys};

use crate::driver::machine_instance::MachineInstance;

/// How long to wait before a write is made again for which there was no room.
const RETRY: Duration = Duration::from_millis(500);

/// The store, and what is to be written to it.
#[derive(Default)]
pub(crate) struct KeyWrites {
    /// `None` where no machine keeps records by key.
    pub(crate) store: Option<Keys>,
    gathering: KeyBatch,
    in_flight: Option<KeyBatch>,
    /// When the write in flight is to be made again, for which there was no room.
    retry_at: Option<Timestamp>,
    /// Whether a write was refused for want of room, and none was made since.
    pub(crate) is_full: bool,
}

#[derive(Default)]
struct KeyBatch {
    changes: Vec<Change>,
    /// The last write of each machine.
    last: Vec<(MachineInstance, WriteId)>,
}

impl KeyWrites {
    pub(crate) fn new(store: Option<Keys>) -> Self {
        Self { store, ..Self::default() }
    }

    /// Lets a machine's change go with the next write.
    pub(crate) fn add(&mut self, instance: MachineInstance, id: WriteId, change: Change) {
        self.gathering.changes.push(change);
        match self.gathering.last.iter_mut().find(|(whose, _)| *whose == instance) {
            Some((_, last)) => *last = id,
            None => self.gathering.last.push((instance, id)),
        }
    }

    /// What is to be given to the store: the write that was refused, if it is time, or the next one.
    pub(crate) fn begin(&mut self, now: Timestamp) -> Option<Vec<Change>> {
        if self.retry_at.take_if(|at| *at <= now).is_none() {
            if self.in_flight.is_some() || self.gathering.changes.is_empty() {
                return None;
            }
            self.in_flight = Some(std::mem::take(&mut self.gathering));
        }
        self.in_flight.as_ref().map(|batch| batch.changes.clone())
    }

    /// The write in flight has ended; gives each machine's last write in it.
    pub(crate) fn finish(&mut self) -> Vec<(MachineInstance, WriteId)> {
        self.in_flight.take().map(|batch| batch.last).unwrap_or_default()
    }

    /// There was no room for the write in flight: it is made again later.
    pub(crate) fn put_off(&mut self, now: Timestamp) {
        self.retry_at = Some(now.after(RETRY));
    }

    /// When that will be.
    pub(crate) fn retry_at(&self) -> Option<Timestamp> {
        self.retry_at
    }

    /// Whether everything that was given to it is durable.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_none() && self.gathering.changes.is_empty()
    }
}
