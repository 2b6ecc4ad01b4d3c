//! Reads and writes the state of one replica that does not run. `offline` does that for whole nodes.

pub(crate) mod at_rest;
pub(crate) mod error;
pub(crate) mod restore;
