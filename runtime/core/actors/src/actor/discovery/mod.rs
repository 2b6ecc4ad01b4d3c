//! The messages of a lookup, and the search for a node by its number.

pub(crate) mod messages;
pub mod node_search;
