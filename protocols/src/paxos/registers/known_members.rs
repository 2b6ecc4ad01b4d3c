//! A member's durable record of the other members and of its own right to vote.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::paxos::registers::members::Members;
use crate::types::{NodeId, StoreId, Timestamp, WriteId};

/// Whether a node's acceptors vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// No vote until the other members confirm that this node is new.
    #[default]
    Newcomer,
    /// They do.
    Voter,
    /// It does not: others know this node by another disk.
    DiskLost,
    /// It does not: others do not know this node as a member.
    Stranger,
}

/// What a node keeps about the members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownMembers {
    /// Whether this node votes.
    pub(crate) standing: Standing,
    /// The members with which the store began on this node. They stay, whatever the node is told later.
    #[serde(default)]
    pub(crate) members: BTreeSet<NodeId>,
    /// The first disk by which this node knew each of the others.
    pub(crate) stores: BTreeMap<NodeId, StoreId>,
    /// The members of the present epoch, unless it is the first one.
    #[serde(default)]
    pub(crate) roster: Option<Members>,
    /// Whether this disk has registers, or had some when this node voted.
    #[serde(default)]
    pub(crate) is_used: bool,
}

/// How this node and the others get to know each other in this life.
#[derive(Clone, Debug, Default)]
pub(crate) struct Introductions {
    /// As it is on the disk, or will be after the last write; `None` until it was read.
    pub(crate) kept: Option<KnownMembers>,
    /// That write.
    pub(crate) write: WriteId,
    /// The members that know this node by its present disk.
    pub(crate) met: BTreeSet<NodeId>,
    pub(crate) since: Timestamp,
    /// When the others are asked again.
    pub(crate) again_at: Option<Timestamp>,
}
