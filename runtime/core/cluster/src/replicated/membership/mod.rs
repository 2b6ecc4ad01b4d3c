//! The members of a group: founders, names, changes, and the reasons to reject a change.

pub(crate) mod change;
pub(crate) mod group;
pub(crate) mod names;
pub(crate) mod no_successor;
pub(crate) mod unfit;
