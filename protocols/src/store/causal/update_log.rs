//! The index of a replica's log: the writes that it applied, in their order. The writes themselves are on the disk.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::store::causal::record::{LOG, stored_key};
use crate::store::version::{Actor, Dot, VersionVector};

/// What is known of an entry without reading it. Its key holds all of it, so that a start reads no entry that was applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct LoggedUpdate {
    pub(super) index: u64,
    pub(super) dot: Dot,
    pub(super) bytes: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct UpdateLog {
    pub(super) entries: VecDeque<LoggedUpdate>,
    pub(super) bytes: usize,
    /// The index of the first entry, or of the next one if there is none.
    pub(super) first: u64,
    /// Every applied write outside this vector is in the log.
    pub(super) floor: VersionVector,
}

impl LoggedUpdate {
    pub(super) fn key(self) -> Bytes {
        let numbers = [self.index, self.dot.actor.0, self.dot.counter, self.bytes as u64];
        stored_key(LOG, numbers.map(u64::to_be_bytes).as_flattened())
    }

    pub(super) fn from_key(key: &[u8]) -> Option<Self> {
        let (&[index, actor, counter, bytes], []) = key.get(2..)?.as_chunks::<8>() else { return None };
        let [index, actor, counter, bytes] = [index, actor, counter, bytes].map(u64::from_be_bytes);
        Some(Self { index, dot: Dot { actor: Actor(actor), counter }, bytes: bytes as usize })
    }
}

impl UpdateLog {
    /// Adds an entry, and returns its key.
    pub(super) fn append(&mut self, dot: Dot, bytes: usize) -> Bytes {
        let entry = LoggedUpdate { index: self.first + self.entries.len() as u64, dot, bytes };
        self.entries.push_back(entry);
        self.bytes += bytes;
        entry.key()
    }

    /// Removes the first entries while `may_go` agrees, given an entry and the size of the log. Returns their keys.
    pub(super) fn trim(&mut self, may_go: impl Fn(Dot, usize) -> bool) -> Vec<Bytes> {
        let mut keys = Vec::new();
        while let Some(entry) = self.entries.pop_front_if(|entry| may_go(entry.dot, self.bytes)) {
            self.bytes -= entry.bytes;
            self.first += 1;
            self.floor.add(entry.dot);
            keys.push(entry.key());
        }
        debug_assert!(!self.entries.is_empty() || self.bytes == 0, "the size is that of the entries");
        keys
    }
}
