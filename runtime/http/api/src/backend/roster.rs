//! The JSON bodies of `/members`, `/leader` and `/snapshot`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::backend::status::Uncounted;

/// The members by name, each in one list, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Roster {
    /// Those who hold the data and vote.
    pub voters: Vec<String>,
    /// Those who vote and keep terms and positions only.
    #[serde(default)]
    pub witnesses: Vec<String>,
    /// Those who hold the data and have no vote.
    #[serde(default)]
    pub learners: Vec<String>,
    /// In a request: those among them who have lost their disk and shall be taken in with the one they have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replace: Vec<String>,
    /// In a request: the index of the members from which it was reckoned ([`Members::index`]). It is refused if others were asked for
    /// since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
}

/// A group's members as one node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The log index from which they are the members.
    pub index: u64,
    /// The members in force, committed or not; while joint, those of the set to come.
    pub members: Roster,
    /// The voters of the set that is being left, which have to agree too; empty unless joint.
    pub leaving: Vec<String>,
    /// Where the group is on its way to, if it is.
    pub goal: Option<Roster>,
    /// The disk from which each member's word counts, where the group has learned it: another one after a replacement.
    #[serde(default)]
    pub disks: BTreeMap<String, String>,
    /// The members whose word does not count: a leader knows it of all, any other node of itself.
    #[serde(default)]
    pub uncounted: Vec<Uncounted>,
}

/// What a change has come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersChanged {
    /// The log index from which the members are those that were asked for.
    pub index: u64,
}

/// A snapshot that a node has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTaken {
    /// The last log index it contains.
    pub index: u64,
}

/// What a transfer of leadership has come to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leads {
    /// Who leads.
    pub leader: String,
}
