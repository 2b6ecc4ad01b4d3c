//! The names and keys that locate data: pools, placement keys, and the ordered keys of rows and indexes.

pub(crate) mod keys;
pub(crate) mod placement_key;
pub(crate) mod pool;
