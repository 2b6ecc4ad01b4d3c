//! The parts of a node's state, each of which tracks one thing. They import none of the rules that change them.

pub(crate) mod configurations;
pub(crate) mod lease_promises;
pub(crate) mod log_growth;
pub(crate) mod log_pin;
pub(crate) mod pending_proposals;
pub(crate) mod pre_vote_rounds;
pub(crate) mod progress;
pub(crate) mod removal_backoff;
pub(crate) mod retained_tail;
pub(crate) mod takeover;
pub(crate) mod votes;
