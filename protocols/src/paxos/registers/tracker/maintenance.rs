//! The state of maintenance: changes of members, and collection of tombstones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::paxos::registers::members::Members;
use crate::types::{NodeId, RequestId, StoreId, Timestamp, Token, WriteId};

/// A request of this node to itself.
#[derive(Clone, Debug)]
pub(crate) enum MaintenanceTask {
    /// Read which members were chosen last.
    Look,
    /// Have the members of the next epoch chosen.
    Choose(Members),
    /// See to it that the present members have a register.
    Copy { epoch: u64, key: Bytes },
}

/// Why the next epoch is to begin.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// A user wants these members.
    Wanted { token: Token, nodes: BTreeSet<NodeId> },
    /// This node has lost its disk, and wants to vote again.
    Return,
    /// Tombstones can go once no request of an earlier epoch is answered any more.
    Clean,
}

/// How a node stands that may be a member of the next epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Presence {
    pub(crate) store: StoreId,
    pub(crate) votes: bool,
}

/// The next epoch, until it has begun.
#[derive(Clone, Debug)]
pub(crate) struct Transition {
    pub(crate) purpose: Purpose,
    pub(crate) present: BTreeMap<NodeId, Presence>,
    /// Whether its members are being chosen.
    pub(crate) is_choosing: bool,
    pub(crate) began: Timestamp,
    pub(crate) again_at: Timestamp,
    pub(crate) until: Timestamp,
}

/// What is done with all records of a kind, one after another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanKind {
    /// Count the tombstones.
    Count,
    /// Have all members forget them.
    Collect,
    /// See to it that the new members have each register.
    Copy,
    /// Delete what was kept as a member.
    Wipe,
}

/// How far a scan is.
#[derive(Clone, Debug)]
pub(crate) struct KeyScan {
    pub(crate) kind: ScanKind,
    /// The last key that was listed.
    pub(crate) after: Bytes,
    pub(crate) listing: Option<RequestId>,
    pub(crate) page: VecDeque<Bytes>,
    pub(crate) has_ended: bool,
    /// Keys that were taken from the page and are not done.
    pub(crate) in_flight: usize,
    pub(crate) done: usize,
    /// It goes on once this write is durable, and not before this time.
    pub(crate) write: WriteId,
    pub(crate) not_before: Timestamp,
}

/// A deleted key, and the members that have neither a value nor a young tombstone.
#[derive(Clone, Debug)]
pub(crate) struct TombstoneCollection {
    pub(crate) key: Bytes,
    pub(crate) agreed: BTreeSet<NodeId>,
}

/// All of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Maintenance {
    pub(crate) tasks: BTreeMap<Token, MaintenanceTask>,
    pub(crate) last_task: u64,
    pub(crate) transition: Option<Transition>,
    pub(crate) scan: Option<KeyScan>,
    /// By the number of the question.
    pub(crate) collections: BTreeMap<u64, TombstoneCollection>,
    /// The members before that have done their part of the copying.
    pub(crate) copied: BTreeSet<NodeId>,
    /// The members that have begun the present epoch, as far as this node was told.
    pub(crate) arrived: BTreeSet<NodeId>,
    /// When the next scan is due.
    pub(crate) next_at: Option<Timestamp>,
    /// When to look whether other members were chosen.
    pub(crate) look_at: Option<Timestamp>,
    /// Keys for which this node has promised something and accepted nothing.
    pub(crate) unused: BTreeSet<Bytes>,
    pub(crate) marks: usize,
    /// The greatest version of a tombstone that this node has seen.
    pub(crate) top_mark: u64,
    /// When nodes of a later epoch were last asked for its members.
    pub(crate) asked: BTreeMap<NodeId, Timestamp>,
    /// The nodes to which there is a link. Those that are no members serve requests too, so they learn each epoch.
    pub(crate) linked: BTreeSet<NodeId>,
}
