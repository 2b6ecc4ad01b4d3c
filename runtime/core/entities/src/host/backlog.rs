//! Counts the bytes of a region's changes that wait for the log.

use std::collections::VecDeque;

/// Bytes of an entry that are no changes: its header, and the numbers of tenure and round.
pub(crate) const ROUND_HEAD_BYTES: usize = 128;

/// The sizes of the rounds that were not given to the log yet.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// By number, the oldest first.
    pub(crate) rounds: VecDeque<(u64, usize)>,
    pub(crate) bytes: usize,
    /// The last round with changes, also if it was written. Zero for none in this tenure.
    pub(crate) last: u64,
    /// Rounds below this number take no more changes.
    pub(crate) open_from: u64,
    /// The cuts that pause writes, each with the first round that it keeps out of the log.
    pub(crate) pauses: Vec<(u64, u64)>,
    /// Whether the owner wanted to write such a round.
    pub(crate) has_deferred: bool,
    /// Whether rounds or sends may wait for the cluster to open for writes.
    pub(crate) awaits_opening: bool,
    /// Whether any change or answer has come since the last write began, other than decisions that may wait.
    pub(crate) is_urgent: bool,
}

impl Backlog {
    pub(crate) fn is_paused(&self, round: u64) -> bool {
        self.pauses.iter().any(|(_, first)| *first <= round)
    }

    /// A round was given to the log.
    pub(crate) fn written(&mut self, round: u64) {
        if let Some((_, bytes)) = self.rounds.pop_front_if(|(oldest, _)| *oldest == round) {
            self.bytes -= bytes;
            self.is_urgent &= self.bytes > 0;
        }
    }
}
