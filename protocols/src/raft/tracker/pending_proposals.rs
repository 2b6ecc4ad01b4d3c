//! A leader's proposals that have no reply yet.
//!
//! They stand in the order of their entries: the oldest are answered first, and what a log loses is its end.

use std::collections::VecDeque;

use crate::types::{LogIndex, LogTime, Token};

/// A proposal that was not answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingProposal {
    pub(crate) token: Token,
    pub(crate) time: LogTime,
    pub(crate) bytes: usize,
}

/// Proposals by index, each for the entry that stands there in this log.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingProposals {
    /// Ascending.
    queue: VecDeque<(LogIndex, PendingProposal)>,
}

impl PendingProposals {
    /// Adds the proposal of an entry behind all others.
    pub(crate) fn push(&mut self, index: LogIndex, waiting: PendingProposal) {
        debug_assert!(self.queue.back().is_none_or(|(last, _)| *last < index), "a log grows at its end");
        self.queue.push_back((index, waiting));
    }

    /// Takes the proposal of an entry.
    pub(crate) fn take(&mut self, index: LogIndex) -> Option<PendingProposal> {
        // Nearly always the oldest.
        if self.queue.front().is_some_and(|(first, _)| *first == index) {
            return self.queue.pop_front().map(|(_, waiting)| waiting);
        }
        let place = self.queue.binary_search_by_key(&index, |(at, _)| *at).ok()?;
        self.queue.remove(place).map(|(_, waiting)| waiting)
    }

    /// Takes the oldest proposal if its entry does not stand after `upto`.
    pub(crate) fn take_through(&mut self, upto: LogIndex) -> Option<PendingProposal> {
        self.queue.pop_front_if(|(first, _)| *first <= upto).map(|(_, waiting)| waiting)
    }

    /// Takes the proposals of the entries from `from` on.
    pub(crate) fn split_off(&mut self, from: LogIndex) -> impl Iterator<Item = PendingProposal> + use<> {
        let place = self.queue.partition_point(|(index, _)| *index < from);
        self.queue.split_off(place).into_iter().map(|(_, waiting)| waiting)
    }

    /// Gives back room that is not used.
    pub(crate) fn shrink(&mut self) {
        self.queue.shrink_to_fit();
    }

    /// All of them, the oldest first.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &(LogIndex, PendingProposal)> {
        self.queue.iter()
    }

    /// Whether none waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}
