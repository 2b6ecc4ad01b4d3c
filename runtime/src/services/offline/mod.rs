//! Replicated state on the disks of stopped nodes: reads it, restores it for a new group, and recovers it from a survivor.
//!
//! Decides nothing about directories and processes; whoever calls sees to it that nobody runs.

mod at_rest;
mod error;
mod first_map;
mod recover;
mod registers;
mod restore;
mod restore_cluster;
#[cfg(test)]
mod tests;

pub use at_rest::{AtRest, state_at_rest};
pub(crate) use at_rest::{amended_at_rest, end_at_rest, query_at_rest, term_at};
pub use error::OfflineFault;
pub use recover::{MapFate, MapRemains, Remains};
pub(crate) use recover::{recover, survey};
pub(crate) use registers::recover_registers;
pub use restore::restore;
pub(crate) use restore::{is_unused, put_running, restoration_of, restore_state};
pub(crate) use restore_cluster::restore_parts;
pub use restore_cluster::{RestoreOptions, restore_cluster};
