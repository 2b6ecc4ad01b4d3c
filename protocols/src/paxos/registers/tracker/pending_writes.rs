//! Counts an acceptor's writes that are not durable yet.

use std::collections::VecDeque;

use crate::types::WriteId;

/// What was given to the disk and is not durable yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingWrites {
    writes: VecDeque<(WriteId, usize)>,
    bytes: usize,
}

impl PendingWrites {
    pub(crate) fn add(&mut self, write: WriteId, bytes: usize) {
        self.writes.push_back((write, bytes));
        self.bytes += bytes;
    }

    /// Writes up to this one are durable.
    pub(crate) fn settle(&mut self, upto: WriteId) {
        while let Some((_, bytes)) = self.writes.pop_front_if(|(write, _)| *write <= upto) {
            self.bytes -= bytes;
        }
    }

    /// How many bytes are not durable yet.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }
}
