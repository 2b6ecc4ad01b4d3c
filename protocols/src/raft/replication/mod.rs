//! Log replication, from a proposal to its application.

pub(crate) mod apply;
pub(crate) mod follower;
pub(crate) mod leader;
pub(crate) mod peer_sender;
pub(crate) mod proposals;
pub(crate) mod ticks;
pub(crate) mod witness;
