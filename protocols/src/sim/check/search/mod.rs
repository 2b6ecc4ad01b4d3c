//! The searches for a linearization: one for queues, and one for all other models.

pub(crate) mod depth_first;
pub(crate) mod fifo;
pub(crate) mod fifo_track;
pub(crate) mod frontier;
pub(crate) mod last_uses;
pub(crate) mod lookahead;
pub(crate) mod plan;
pub(crate) mod unknown_counts;
