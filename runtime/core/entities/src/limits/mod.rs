//! Keeps one entity or caller from taking a whole host: its memory, its disk, or the time of its threads.

pub(crate) mod caller_shares;
pub(crate) mod memory_budget;
pub(crate) mod quarantine;
pub(crate) mod time_slice;
pub(crate) mod write_gate;
