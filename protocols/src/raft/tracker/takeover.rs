//! The state of a priority takeover: the leader's priority, its other followers, and the backoff.
//!
//! Not what it does about them, which is in `election/priority.rs`.

use crate::raft::tracker::votes::Votes;
use crate::types::{NodeId, Term};

/// How often the patience of a node doubles at most.
const DOUBLINGS: u32 = 5;

/// What a node with a priority knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Takeover {
    /// The term and its leader that all this is about.
    pub(crate) about: (Term, Option<NodeId>),
    /// Who follows the same leader and hears this node, in the round under way.
    pub(crate) heard: Option<Votes>,
    /// Whether the leader's priority is lower, as far as it has said.
    pub(crate) outranks: Option<bool>,
    /// How often this node has asked for leadership since it last had it for long.
    pub(crate) claims: u32,
}

impl Takeover {
    /// Another leader, or none: what was known of the one before is past.
    pub(crate) fn turn_to(&mut self, about: (Term, Option<NodeId>)) {
        *self = Self { about, claims: self.claims, ..Self::default() };
    }

    /// By how much patience has grown.
    pub(crate) fn backoff_factor(&self) -> u32 {
        1 << self.claims.min(DOUBLINGS)
    }
}
