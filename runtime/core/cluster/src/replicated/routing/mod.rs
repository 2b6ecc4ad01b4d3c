//! Finds the leader of a service, and forwards requests to it.

pub(crate) mod actor_forwarder;
pub(crate) mod forward;
pub(crate) mod leader_cache;
pub(crate) mod leader_probe;
pub(crate) mod leader_search;
pub(crate) mod reachability;
