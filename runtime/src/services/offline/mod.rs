//! Replicated state without a group: what a stopped node holds of it, how the disks of a new group come to hold it, and how a
//! survivor goes on alone.
//!
//! Decides nothing about directories and processes; whoever calls sees to it that nobody runs.

mod fault;
mod recover;
mod registers;
mod rest;
mod restore;
#[cfg(test)]
mod tests;

pub use fault::OfflineFault;
pub use recover::{MapFate, MapRemains, Remains};
pub(crate) use recover::{recover, survey};
pub(crate) use registers::recover_registers;
pub(crate) use rest::query_at_rest;
pub use rest::{AtRest, state_at_rest};
pub use restore::restore;
