//! The part of the store that is in memory: the index, and the changes that are not durable yet.

pub(crate) mod index;
pub(crate) mod pending;
pub(crate) mod tree;
pub(crate) mod view;
