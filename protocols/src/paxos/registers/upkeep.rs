//! What a node does for a store beside the requests of its users: members change, and marks of deleted keys go.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::paxos::registers::members::Members;
use crate::types::{NodeId, RequestId, StoreId, Timestamp, Token, WriteId};

/// A request of this node to itself.
#[derive(Clone, Debug)]
pub(super) enum Errand {
    /// Read which members were chosen last.
    Look,
    /// Have the members of the next epoch chosen.
    Choose(Members),
    /// See to it that the present members have a register.
    Copy { epoch: u64, key: Bytes },
}

/// Why the next epoch is to begin.
#[derive(Clone, Debug)]
pub(super) enum Purpose {
    /// A user wants these members.
    Wanted { token: Token, nodes: BTreeSet<NodeId> },
    /// This node has lost its disk, and wants to vote again.
    Return,
    /// Marks of deleted keys can go once no request of an earlier epoch is answered any more.
    Clean,
}

/// How a node stands that may be a member of the next epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Presence {
    pub(super) store: StoreId,
    pub(super) votes: bool,
}

/// The next epoch, until it has begun.
#[derive(Clone, Debug)]
pub(super) struct Transition {
    pub(super) purpose: Purpose,
    pub(super) present: BTreeMap<NodeId, Presence>,
    /// Whether its members are being chosen.
    pub(super) is_choosing: bool,
    pub(super) began: Timestamp,
    pub(super) again_at: Timestamp,
    pub(super) until: Timestamp,
}

/// What is done with all records of a kind, one after another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chore {
    /// Count the marks of deleted keys.
    Count,
    /// Have all members forget them.
    Bury,
    /// See to it that the new members have each register.
    Copy,
    /// Delete what was kept as a member.
    Wipe,
}

/// How far a chore is.
#[derive(Clone, Debug)]
pub(super) struct Walk {
    pub(super) chore: Chore,
    /// The last key that was listed.
    pub(super) after: Bytes,
    pub(super) listing: Option<RequestId>,
    pub(super) page: VecDeque<Bytes>,
    pub(super) has_ended: bool,
    /// Keys that were taken from the page and are not done.
    pub(super) in_flight: usize,
    pub(super) done: usize,
    /// It goes on once this write is durable, and not before this time.
    pub(super) write: WriteId,
    pub(super) not_before: Timestamp,
}

/// A deleted key, and the members that have neither a value nor a young mark.
#[derive(Clone, Debug)]
pub(super) struct Burial {
    pub(super) key: Bytes,
    pub(super) agreed: BTreeSet<NodeId>,
}

/// All of it.
#[derive(Clone, Debug, Default)]
pub(super) struct Upkeep {
    pub(super) errands: BTreeMap<Token, Errand>,
    pub(super) last_errand: u64,
    pub(super) transition: Option<Transition>,
    pub(super) walk: Option<Walk>,
    /// By the number of the question.
    pub(super) burials: BTreeMap<u64, Burial>,
    /// The members before that have done their part of the copying.
    pub(super) copied: BTreeSet<NodeId>,
    /// The members that have begun the present epoch, as far as this node was told.
    pub(super) arrived: BTreeSet<NodeId>,
    /// When the next chore is due.
    pub(super) next_at: Option<Timestamp>,
    /// When to look whether other members were chosen.
    pub(super) look_at: Option<Timestamp>,
    /// Keys for which this node has promised something and accepted nothing.
    pub(super) unused: BTreeSet<Bytes>,
    pub(super) marks: usize,
    /// The greatest version of a mark that this node has seen.
    pub(super) top_mark: u64,
    /// When nodes of a later epoch were last asked for its members.
    pub(super) asked: BTreeMap<NodeId, Timestamp>,
    /// The nodes to which there is a link. Those that are no members serve requests too, so they learn each epoch.
    pub(super) linked: BTreeSet<NodeId>,
}
