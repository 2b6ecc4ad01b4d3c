//! The parts of a node's state, each of which tracks one thing. They import none of the rules that change them.

pub(crate) mod cache;
pub(crate) mod maintenance;
pub(crate) mod pending_operations;
pub(crate) mod pending_writes;
