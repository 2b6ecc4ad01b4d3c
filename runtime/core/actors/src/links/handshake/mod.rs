//! Greetings between members, and the decision whether two nodes belong to one cluster.

pub(crate) mod admission;
pub(crate) mod capability;
pub(crate) mod closure_epoch;
pub(crate) mod format_level;
pub(crate) mod greetings;
pub(crate) mod identity;
