//! Replicated state on the disks of stopped nodes: reads it, restores it for a new group, and recovers it from a survivor.
//!
//! Decides nothing about directories and processes; whoever calls sees to it that nobody runs.

mod first_map;
mod recover;
mod registers;
mod restore_cluster;
#[cfg(test)]
mod tests;

pub use recover::{MapFate, MapRemains, Remains};
pub(crate) use recover::{recover, survey};
pub(crate) use registers::recover_registers;
pub use restore_cluster::RestoreOptions;
pub(crate) use restore_cluster::restore_parts;
