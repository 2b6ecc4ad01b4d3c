//! Linearizable reads, by ReadIndex or under a lease.

pub(crate) mod lease;
pub(crate) mod read_index;
