//! Requests from outside the actors: status of shards, plans, failed sends and untyped calls.

pub(crate) mod failed_sends;
pub(crate) mod plan;
pub(crate) mod status_and_calls;
