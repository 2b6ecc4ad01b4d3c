//! How many bytes of a region's changes wait for the log.

use std::collections::VecDeque;

/// Bytes of an entry that are no changes: its header, and the numbers of tenure and round.
pub(super) const ROUND_HEAD_BYTES: usize = 128;

/// The sizes of the rounds that were not given to the log yet.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// By number, the oldest first.
    pub(super) rounds: VecDeque<(u64, usize)>,
    pub(super) bytes: usize,
}

impl Backlog {
    /// A round was given to the log.
    pub(super) fn written(&mut self, round: u64) {
        if let Some((_, bytes)) = self.rounds.pop_front_if(|(oldest, _)| *oldest == round) {
            self.bytes -= bytes;
        }
    }
}
