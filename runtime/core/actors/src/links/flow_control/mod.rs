//! Limits what this node sends to a peer, and what a peer can make it keep.

pub(crate) mod flow;
pub(crate) mod open_accounts;
pub(crate) mod quota;
pub(crate) mod wait_queue;
