//! Leader election, priorities and transfers of leadership.

pub(crate) mod campaign;
pub(crate) mod catch_up;
pub(crate) mod pre_vote_rounds;
pub(crate) mod priority;
pub(crate) mod successor_error;
pub(crate) mod takeover;
pub(crate) mod term_limit;
pub(crate) mod transfer;
pub(crate) mod votes;
