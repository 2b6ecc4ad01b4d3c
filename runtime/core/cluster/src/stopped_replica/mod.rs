//! Reads and writes the state of one replica that does not run. `offline` does that for whole nodes.

pub mod at_rest;
pub mod error;
pub mod restore;
mod restored_replica;
