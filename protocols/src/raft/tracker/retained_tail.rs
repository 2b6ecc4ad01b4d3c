//! Tracks how many bytes of entries stay below a snapshot, so that a peer that is a little behind needs no snapshot.
//!
//! Not by their number, which is a subtraction. Counts in two steps of half of what may stay, not entry by entry: thousands of groups have
//! one of these each.

use crate::types::LogIndex;

/// The newest applied entries, of which about as many bytes are known as may stay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Tail {
    /// The entry before the earlier step. Zero at first: how large the entries are that a machine finds on its disk is not known, but that
    /// they were few enough when it stopped.
    before: LogIndex,
    /// The last entry of the earlier step.
    half: LogIndex,
    /// Bytes in the later step, the one under way.
    bytes: u64,
}

impl Tail {
    /// Entries up to `last` are applied, `bytes` more than before, where `keep` bytes may stay.
    pub(crate) fn extend(&mut self, last: LogIndex, bytes: u64, keep: u64) {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > keep / 2 {
            *self = Self { before: self.half, half: last, bytes: 0 };
        }
    }

    /// The last entry that is too far back to stay.
    pub(crate) fn before(&self) -> LogIndex {
        self.before
    }
}
