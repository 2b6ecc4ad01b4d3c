//! The status of one node in a store of registers.

use serde::{Deserialize, Serialize};

use crate::paxos::registers::known_members::Standing;
use crate::paxos::registers::members::Members;

/// How a node's part in a store stands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The members, as far as this node knows.
    pub members: Members,
    /// Whether these decide alone, and a majority of them knows it. Earlier members may stop then.
    pub is_settled: bool,
    /// Whether it votes; `None` if that is not known yet, or if it is no member.
    pub standing: Option<Standing>,
    /// Registers for which something is to be done.
    pub busy: usize,
    /// Registers that this node may change with one round trip.
    pub leads: usize,
    /// Acceptors' states in memory.
    pub cached: usize,
    /// Tombstones on this node's disk, when they were last counted.
    pub marks: usize,
}
