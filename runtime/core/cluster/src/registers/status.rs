//! The status of a store of registers.

use synod_protocols::NodeId;
use synod_protocols::paxos::registers::Standing;

/// Takes the place of a founder that lost its disk. It never answers, so the store waits for the members of a later epoch.
pub(super) const LOST_FOUNDER: NodeId = NodeId(u64::MAX);

/// How a store stands, as far as one node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreStatus {
    /// The names of the nodes that keep the registers, or will once they have all of them.
    pub members: Vec<String>,
    /// Whether members change: the earlier ones still decide with them.
    pub is_changing: bool,
    /// Whether the node that was asked votes; `None` if it is no member.
    pub standing: Option<Standing>,
    /// Marks of deleted keys on the disk of that node, when they were last counted.
    pub marks: usize,
}
