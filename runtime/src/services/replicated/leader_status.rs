//! A replica's role, term and leader.

use synod_protocols::raft::Role;
use synod_protocols::{NodeId, Term};

/// How the replica stands, as far as its own machine has said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderStatus {
    pub(crate) role: Role,
    pub(crate) term: Term,
    pub(crate) leader: Option<NodeId>,
    /// Whether the replica cannot go on, which its group may.
    pub(crate) has_stopped: bool,
}
