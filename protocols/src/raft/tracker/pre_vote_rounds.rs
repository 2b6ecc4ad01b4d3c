//! The results of a node's rounds of pre-votes: the peers without a leader, and those whose logs are ahead.
//!
//! Not the votes themselves, nor what follows from any of it, which is in `election/catch_up.rs`.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::Position;
use crate::types::{NodeId, Term};

/// Rounds of pre-votes that have to fail before a node catches up. Who is ahead and can win does so meanwhile.
pub(crate) const FAILED_ROUNDS: u32 = 2;

/// The rounds since a leader was heeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PreVoteRounds {
    /// How many, up to [`FAILED_ROUNDS`].
    pub(crate) count: u32,
    /// The term the newest is about.
    pub(crate) proposed: Term,
    /// Who hears no leader, this node included.
    pub(crate) free: BTreeSet<NodeId>,
    /// Whose log is ahead, and where it ends.
    pub(crate) ahead: BTreeMap<NodeId, Position>,
    /// The term that was entered in order to catch up; `None` as soon as a leader is heeded.
    pub(crate) entered: Option<Term>,
    /// What follows which position was asked for last.
    pub(crate) asked: Option<Position>,
}
