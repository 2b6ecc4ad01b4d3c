//! Singletons: an actor, a task or a scheduled job of which the cluster runs one instance at a time.
//!
//! Every node that calls [`Node::singleton`](crate::Node::singleton), [`Node::singleton_task`](crate::Node::singleton_task) or
//! [`Node::schedule`](crate::Node::schedule) is a candidate. The one that owns the singleton's row runs it. An instance is ended before
//! another node can own the row.

#[cfg(feature = "cron")]
pub use synod_cluster::singletons::CronError;
pub use synod_cluster::singletons::{Schedule, ScheduledRun};
