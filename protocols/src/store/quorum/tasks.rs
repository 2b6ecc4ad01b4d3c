//! The work that a machine has in progress: requests, scans, comparisons and syncs. Data only.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::store::context::Context;
use crate::store::quorum::command::{KeyPosition, KeyWrite};
use crate::store::quorum::merkle::Subtree;
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::record::KeyRange;
use crate::store::version::{Stamp, Versions};
use crate::types::{NodeId, Timestamp, Token, WriteId};

/// A read or write of one key that this node coordinates.
#[derive(Clone, Debug)]
pub(super) struct KeyRequest {
    pub(super) origin: RequestOrigin,
    pub(super) key: KeyPosition,
    pub(super) write: Option<KeyWrite>,
    pub(super) w: usize,
    /// How many nodes the reading phase waits for.
    pub(super) r: usize,
    pub(super) phase: RequestPhase,
    /// The generation in which it began, and so the age of the versions that it carries.
    pub(super) generation: u64,
    pub(super) deadline: Timestamp,
    pub(super) alarm: Timestamp,
    /// The merge of the answers; in the writing phase, what is sent.
    pub(super) versions: Versions,
    pub(super) asked: Vec<NodeId>,
    pub(super) refused: Vec<NodeId>,
    /// In the order of their arrival.
    pub(super) answers: Vec<ReplicaAnswer>,
    pub(super) actor_check: ActorCheck,
}

/// The read of all replicas with which a write finds out whether an actor of an earlier start has written more than this disk has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ActorCheck {
    NotBegun,
    Reading,
    /// The request's versions have the answers of all replicas.
    Complete,
    Incomplete,
}

/// The receiver of a request's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestOrigin {
    Client(Token),
    /// A node that forwarded a write, with its id for it.
    Peer(NodeId, u64),
    /// A hint, which is deleted when all replicas have it.
    Hint,
    /// A tombstone, which becomes a candidate for collection when all replicas have it.
    Tombstone,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RequestPhase {
    Reading,
    /// The read was answered. Further answers show which replicas are stale.
    Repairing,
    /// The write waits for this node's record, to get its dot.
    Numbering,
    Forwarded {
        to: NodeId,
        ticket: u64,
    },
    /// The versions must not leave this node before `after` is durable.
    Writing {
        context: Context,
        after: WriteId,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ReplicaAnswer {
    pub(super) from: NodeId,
    pub(super) digest: u64,
    pub(super) ticket: Option<u64>,
}

/// Something to do with a key's record once it is in memory.
#[derive(Clone, Debug)]
pub(super) enum KeyAction {
    Answer {
        to: NodeId,
        id: u64,
        epoch: u64,
        wants_ticket: bool,
    },
    Merge {
        versions: Versions,
        epoch: u64,
        generation: u64,
        source: MergeSource,
    },
    /// Gives the write of this request its dot.
    Number(u64),
    /// Adds the record to the page of this scan.
    Scan(u64),
    /// Deletes the record, if it still has this digest.
    Remove {
        digest: u64,
        epoch: u64,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) enum MergeSource {
    Put(NodeId, u64),
    Comparison(u64),
}

/// Reads the first page of a range of records.
#[derive(Clone, Debug)]
pub(super) struct PageScan {
    pub(super) purpose: ScanPurpose,
    pub(super) range: KeyRange,
    /// Listed, and not yet asked for.
    pub(super) unread: VecDeque<Bytes>,
    pub(super) reading: usize,
    /// The last key of the listing, if the range may go on behind it.
    pub(super) last: Option<Bytes>,
    pub(super) entries: Vec<(KeyPosition, Versions)>,
    pub(super) bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) enum ScanPurpose {
    /// Builds the Merkle tree after a start.
    Load,
    /// Finds what this node has, for this step of the comparison.
    Have(u64),
    /// Answers a peer's `Pull`.
    Serve { to: NodeId, id: u64, have: Vec<u64> },
    /// Finds hints and tombstones.
    Sweep,
}

/// Fetches from one peer whatever it has and this replica lacks.
#[derive(Clone, Debug)]
pub(super) struct TreeComparison {
    /// Ids rise, so it tells whether the comparison began after a sync.
    pub(super) id: u64,
    pub(super) peer: NodeId,
    pub(super) todo: Vec<ComparisonStep>,
    pub(super) open: BTreeMap<u64, OpenStep>,
    pub(super) merging: usize,
}

#[derive(Clone, Debug)]
pub(super) enum ComparisonStep {
    Compare(Subtree),
    Pull(KeyRange),
}

#[derive(Clone, Debug)]
pub(super) struct OpenStep {
    pub(super) step: ComparisonStep,
    pub(super) generation: u64,
    /// The question, and when it was last sent.
    pub(super) sent: Option<(MessageBody, Timestamp)>,
}

/// One pass over the ranges with hints and tombstones.
#[derive(Clone, Debug, Default)]
pub(super) struct RecordSweep {
    pub(super) ranges: Vec<KeyRange>,
    pub(super) is_scanning: bool,
    pub(super) requests: usize,
}

/// A tombstone that all replicas had in `generation`.
#[derive(Clone, Debug)]
pub(super) struct TombstoneCandidate {
    pub(super) generation: u64,
    pub(super) key: KeyPosition,
    pub(super) digest: u64,
    pub(super) stamp: Stamp,
}

/// A sync that waits for nodes: at its coordinator for their answers, at a member for comparisons with them.
#[derive(Clone, Debug)]
pub(super) struct PendingSync {
    pub(super) origin: SyncOrigin,
    pub(super) waiting: BTreeSet<NodeId>,
    pub(super) missed: BTreeSet<NodeId>,
    pub(super) deadline: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncOrigin {
    Client(Token),
    Peer(NodeId, u64),
}

impl KeyRequest {
    /// A read that has asked no node yet.
    pub(super) fn new(origin: RequestOrigin, key: KeyPosition, generation: u64, deadline: Timestamp) -> Self {
        Self {
            origin,
            key,
            write: None,
            w: 0,
            r: 0,
            phase: RequestPhase::Reading,
            generation,
            deadline,
            alarm: deadline,
            versions: Versions::default(),
            asked: Vec::new(),
            refused: Vec::new(),
            answers: Vec::new(),
            actor_check: ActorCheck::NotBegun,
        }
    }

    /// Begins a phase, in which no earlier answer counts.
    pub(super) fn enter(&mut self, phase: RequestPhase) {
        self.phase = phase;
        self.asked.clear();
        self.refused.clear();
        self.answers.clear();
    }

    pub(super) fn has_answer_of(&self, node: NodeId) -> bool {
        self.answers.iter().any(|answer| answer.from == node)
    }

    /// The nodes that were asked and have not responded.
    pub(super) fn unanswered(&self) -> impl Iterator<Item = NodeId> {
        self.asked.iter().copied().filter(|node| !self.has_answer_of(*node) && !self.refused.contains(node))
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.write.as_ref().and_then(|write| write.value.as_ref()).map_or(0, Bytes::len)
    }

    pub(super) const fn is_background(&self) -> bool {
        matches!(self.origin, RequestOrigin::Hint | RequestOrigin::Tombstone)
    }
}
