//! The proposer's side of registers: reads and changes of keys.

pub(crate) mod change;
pub(crate) mod read;
