//! The keys as commands see them, without I/O: rows that were read, pending writes, and the formats of values.

pub(crate) mod expiry;
pub(crate) mod hash;
pub(crate) mod read_set;
pub(crate) mod scope;
pub(crate) mod view;
