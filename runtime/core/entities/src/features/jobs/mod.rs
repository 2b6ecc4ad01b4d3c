//! Jobs: call a method once on each entity of a kind, or of an index's range.
//!
//! A job is an entity with a queue of ids (`stored_job`). Its reminder makes the present host (`host`) run a task that fills and empties
//! the queue (`runner`). Each visit has an idempotency key, so the next host may repeat a batch.

pub(crate) mod handle;
pub(crate) mod host;
pub(crate) mod imported;
pub(crate) mod progress;
mod runner;
mod running;
mod stored_job;
