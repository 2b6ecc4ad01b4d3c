//! The proposer's side of registers: reads and changes of keys.

pub(crate) mod change;
pub(crate) mod pending_operations;
pub(crate) mod read;
