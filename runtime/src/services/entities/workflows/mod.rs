//! Workflows: `async fn`s that run beside their entity on the shard's owner, and go on at the next owner from their stored steps.
//!
//! A workflow's `history` is a side record of the shard's journal, so it moves, pages and is backed up like an entity. An `execution` runs the
//! function against it, and needs no region. `scheduler`, `delivery` and `waiting` connect executions to a shard, and `handle` to callers.

mod awaited;
mod children;
mod composition;
pub(crate) mod context;
mod decision;
pub(crate) mod definition;
pub(crate) mod delivery;
pub(crate) mod error;
pub(crate) mod execution;
pub(crate) mod executions;
pub(crate) mod handle;
pub(crate) mod history;
pub(crate) mod messages;
pub(crate) mod name;
mod operations;
pub(crate) mod options;
pub(crate) mod pending;
mod replay;
pub(crate) mod resources;
mod scheduler;
mod signals;
pub(crate) mod step_record;
pub(crate) mod stepping;
pub(crate) mod task;
mod transaction_step;
pub(crate) mod typed;
mod waiting;
mod wakers;
