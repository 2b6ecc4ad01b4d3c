//! A replica's role, term and leader.

use synod_protocols::raft::Role;
use synod_protocols::{NodeId, Term};

/// How the replica stands, as far as its own machine has said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderStatus {
    pub role: Role,
    pub term: Term,
    pub leader: Option<NodeId>,
    /// Whether the replica cannot go on, which its group may.
    pub has_stopped: bool,
}
