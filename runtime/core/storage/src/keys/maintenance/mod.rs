//! Work between writes: cleans segments and writes their index files.

pub(crate) mod catalog;
pub(crate) mod clean;
pub(crate) mod progress;
pub(crate) mod scheduler;
