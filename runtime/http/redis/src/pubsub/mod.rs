//! Publish and subscribe. The `broker` carries messages between nodes.

pub(crate) mod broker;
pub(crate) mod outbox;
pub(crate) mod subscribers;
pub(crate) mod subscriptions;
