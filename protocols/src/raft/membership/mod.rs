//! Changes of members by joint consensus.

pub(crate) mod changes;
pub(crate) mod encoding;
pub(crate) mod excluded_voters;
pub(crate) mod next_step;
pub(crate) mod removal_notice;
