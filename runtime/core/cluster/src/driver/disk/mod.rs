//! The driver's reads and writes of the log and the keyed store.

pub(crate) mod key_writes;
pub(crate) mod log_writes;
pub(crate) mod recovery;
pub(crate) mod space;
