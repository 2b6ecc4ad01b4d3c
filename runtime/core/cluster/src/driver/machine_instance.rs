//! Identifies one instance of a machine at its driver, so that a result for an earlier instance is dropped.

use synod_wire::address::MachineId;

/// A machine and when it came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MachineInstance {
    /// Which machine.
    pub(crate) machine: MachineId,
    /// Unique among all instances that the driver has hosted.
    pub(crate) generation: u64,
}
