//! Workflows: `async fn`s that run beside their entity on the shard's owner, and go on at the next owner from their stored steps.
//!
//! `workflow_steps` has the function's side, and the history. That is a side record of the shard's journal, so it moves, pages and is backed up like an entity. An `execution` runs the
//! function against it, and needs no region. `scheduler`, `delivery` and `waiting` connect executions to a shard, and `handle` to callers.

mod children;
mod composition;
mod decision;
pub(crate) mod delivery;
pub(crate) mod dry_run;
pub(crate) mod execution;
pub(crate) mod executions;
pub(crate) mod handle;
pub(crate) mod limited_calls;
mod operations;
mod parking;
mod pauses;
mod progress;
mod replay;
pub(crate) mod scheduler;
mod service;
mod signals;
mod starts;
pub(crate) mod stepping;
pub(crate) mod task;
mod transaction_step;
pub(crate) mod typed;
mod waiting;
