//! Finds actors by name, and nodes by number.

pub(crate) mod lookup;
pub(crate) mod messages;
pub(crate) mod node_search;
