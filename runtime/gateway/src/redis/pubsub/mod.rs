//! Publish and subscribe on one node. The `broker` carries messages between nodes.

pub(crate) mod outbox;
pub(crate) mod subscribers;
pub(crate) mod subscriptions;
