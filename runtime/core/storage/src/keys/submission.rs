//! One write as it was submitted, and the answer that it owes.

use synod_wire::address::MachineId;

use crate::keys::options::{Change, KEY_BYTES_MAX, VALUE_BYTES_MAX, WRITE_BYTES_MAX};
use crate::keys::record::KeyRecord;
use crate::log::WriteFault;

/// Hears what became of a write.
pub(crate) type WriteCallback = Box<dyn FnOnce(Result<(), WriteFault>) + Send>;

/// What is to be done.
pub(crate) enum Work {
    Changes(Vec<Change>),
    /// Deletes all keys of a machine.
    Remove(MachineId),
}

/// A write in the queue. It is answered even if it is dropped, as by a job that panics.
pub(crate) struct Submission {
    pub(crate) number: u64,
    pub(crate) work: Work,
    answer: Option<WriteCallback>,
}

impl Work {
    /// The space that it takes.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::Changes(changes) => changes.iter().map(change_bytes).sum(),
            Self::Remove(_) => KeyRecord::size(0, 0),
        }
    }

    /// Whether it only deletes, so that it may use the room that is kept for that.
    pub(crate) fn only_deletes(&self) -> bool {
        match self {
            Self::Changes(changes) => changes.iter().all(|change| change.value.is_none()),
            Self::Remove(_) => true,
        }
    }

    /// Refuses what is larger than a record or a write may be.
    pub(crate) fn check(&self) -> Result<(), WriteFault> {
        let Self::Changes(changes) = self else { return Ok(()) };
        let values =
            changes.iter().map(|change| (change.value.as_ref().map_or(0, |it| it.len()), VALUE_BYTES_MAX));
        let keys = changes.iter().map(|change| (change.key.len(), KEY_BYTES_MAX));
        let whole = (usize::try_from(self.bytes()).unwrap_or(usize::MAX), WRITE_BYTES_MAX);
        match keys.chain(values).chain([whole]).find(|(bytes, limit)| bytes > limit) {
            Some((bytes, limit)) => Err(WriteFault::TooLarge { bytes: bytes as u64, limit: limit as u64 }),
            None => Ok(()),
        }
    }
}

impl Submission {
    pub(crate) fn new(number: u64, work: Work, answer: WriteCallback) -> Self {
        Self { number, work, answer: Some(answer) }
    }

    pub(crate) fn tell(mut self, outcome: Result<(), WriteFault>) {
        if let Some(answer) = self.answer.take() {
            answer(outcome);
        }
    }
}

impl Drop for Submission {
    fn drop(&mut self) {
        if let Some(answer) = self.answer.take() {
            answer(Err(WriteFault::Failed));
        }
    }
}

fn change_bytes(change: &Change) -> u64 {
    KeyRecord::size(change.key.len(), change.value.as_ref().map_or(0, |value| value.len()))
}
