//! Operations of one kind in the order in which they have to be done, and which of them a search has done.
//!
//! Knows nothing of what they do. Those without a return need never be done.

use std::collections::BTreeSet;

use crate::sim::check::symbols::Symbol;
use crate::types::Timestamp;

/// One operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TrackedOp {
    pub(crate) returned: Timestamp,
    pub(crate) invoked: Timestamp,
    /// The item it puts in or took; `None` when nobody knows which.
    pub(crate) item: Option<Symbol>,
    /// Its position among the operations given; `None` for an item that was there at first.
    pub(crate) origin: Option<usize>,
}

/// Operations, those first that return first.
#[derive(Clone, Debug)]
pub(crate) struct Track {
    dues: Vec<TrackedOp>,
    /// How many of them return; the others follow, the one first that was invoked first.
    known: usize,
    /// By position, the earliest invocation from there on, among those that return.
    earliest: Vec<Timestamp>,
}

/// Which operations of a track are done.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Done {
    /// All before this one are.
    first: usize,
    /// Of those behind it, these are, ascending.
    beyond: Vec<u32>,
}

impl Track {
    /// Lays operations out.
    pub(crate) fn new(mut dues: Vec<TrackedOp>) -> Self {
        dues.sort_unstable();
        let known = dues.partition_point(|due| due.returned != Timestamp::NEVER);
        let mut earliest: Vec<Timestamp> = dues[..known].iter().map(|due| due.invoked).collect();
        for position in (1..known).rev() {
            earliest[position - 1] = earliest[position - 1].min(earliest[position]);
        }
        Self { dues, known, earliest }
    }

    /// An operation.
    pub(crate) fn due(&self, position: usize) -> &TrackedOp {
        &self.dues[position]
    }

    /// How many return.
    pub(crate) fn known(&self) -> usize {
        self.known
    }

    /// When the first of those that are not done returns.
    pub(crate) fn deadline(&self, done: &Done) -> Timestamp {
        self.dues.get(done.first).map_or(Timestamp::NEVER, |due| due.returned)
    }

    /// Whether all that return are done.
    pub(crate) fn is_over(&self, done: &Done) -> bool {
        done.first >= self.known
    }

    /// Those that are not done and were invoked up to `bound`: of each item the one that returns first. With an equal item in each,
    /// an order that takes another one first is as good with the two changed for each other.
    pub(crate) fn open(&self, done: &Done, bound: Timestamp) -> Vec<usize> {
        let (mut open, mut items) = (Vec::new(), BTreeSet::new());
        let returning = (done.first..self.known).take_while(|&position| self.earliest[position] <= bound);
        let others =
            (self.known..self.dues.len()).take_while(|&position| self.dues[position].invoked <= bound);
        for position in returning.chain(others) {
            let due = &self.dues[position];
            if due.invoked <= bound && !done.has(position) && items.insert(due.item) {
                open.push(position);
            }
        }
        open
    }

    /// Notes that an operation is done.
    pub(crate) fn finish(&self, done: &mut Done, position: usize) {
        if let Err(place) = done.beyond.binary_search(&(position as u32)) {
            done.beyond.insert(place, position as u32);
        }
        let passed = done.beyond.iter().zip(done.first..).take_while(|(own, next)| **own as usize == *next);
        let passed = passed.count();
        done.beyond.drain(..passed);
        done.first += passed;
    }
}

impl Done {
    /// Whether an operation is done.
    pub(crate) fn has(&self, position: usize) -> bool {
        position < self.first || self.beyond.binary_search(&(position as u32)).is_ok()
    }

    /// About how many bytes it takes.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.beyond.len() * size_of::<u32>()
    }
}
