//! The initial disk contents of a group that starts from a backup, or from the only survivor of a lost majority.
//!
//! Not how that state came there: to a machine it is a snapshot like any other, of an index and a term that no log leads up to. Log time
//! goes on where it was, because leases end by it. The index goes on far beyond: the old group may have given out indexes after the state
//! was taken, by which clients know leases, places in the history and who came first. None of them is to be given out again.

use std::collections::BTreeSet;

use crate::log::{Position, SnapshotMeta};
use crate::raft::configuration::{Duty, Member, Membership};
use crate::raft::election::term_limit::out_of_reach;
use crate::raft::record::Record;
use crate::types::{LogIndex, LogTime, NodeId, StoreId, Term};

/// Restored groups begin at multiples of this. At a million entries a second a group needs twelve days for as many; and 8,000 restores, each of
/// what the one before became, stay below 2^53, up to which any program's numbers are exact.
const STRIDE: u64 = 1 << 40;

/// What one member finds; all members find the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restoration {
    /// What the snapshot on its disk says of itself.
    pub meta: SnapshotMeta,
    /// The records of its log, which says besides that everything up to the snapshot is forgotten.
    pub cells: Vec<Record>,
}

impl Restoration {
    /// Whether a group was restored between two indexes, so that some between them belong to a history that is gone.
    #[must_use]
    pub const fn parts(before: LogIndex, after: LogIndex) -> bool {
        before.0 / STRIDE != after.0 / STRIDE
    }

    /// For a group of these voters, of which at least one, from the state at a position of another group's log and its log time. Whoever
    /// makes it of the same state makes the same.
    #[must_use]
    pub fn new(voters: BTreeSet<NodeId>, position: Position, time: LogTime) -> Self {
        let configuration = Membership::founding(&voters, &BTreeSet::new()).encode();
        let Position { term, index } = position;
        let ballot = Record::Ballot { term, vote: None };
        Self {
            meta: SnapshotMeta { index: beyond(index), term, time, configuration: configuration.clone() },
            cells: vec![ballot, Record::Founding(configuration)],
        }
    }

    /// For a group that lost its majority for good: `node` becomes its only voter, on the disk `store`, with the state at the end of its log.
    /// `known` is the latest term on that disk.
    ///
    /// Another member may come back with its old disk. It is no member here, and the terms are out of its reach: this group neither follows it
    /// nor counts it, until it starts on an empty disk and is added.
    #[must_use]
    pub fn of_survivor(node: NodeId, store: StoreId, known: Term, end: Position, time: LogTime) -> Self {
        let alone = Member { duty: Duty::Voter, store: Some(store) };
        let configuration = Membership::new([(node, alone)].into_iter().collect()).encode();
        let term = out_of_reach(known.max(end.term));
        Self {
            meta: SnapshotMeta { index: beyond(end.index), term, time, configuration },
            cells: vec![Record::Ballot { term, vote: None }],
        }
    }
}

/// The first index that the old group cannot have given out.
const fn beyond(LogIndex(reached): LogIndex) -> LogIndex {
    LogIndex((reached / STRIDE + 1).saturating_mul(STRIDE))
}
