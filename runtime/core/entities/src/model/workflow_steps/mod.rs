//! The steps of a workflow: how its function enters them (`context`, `pending`), and how they are stored (`history`).
//!
//! Kinds and messages name these types. Nothing here decides about a step or reaches a shard: `workflows` does that.

pub(crate) mod attempt;
pub(crate) mod awaited;
pub(crate) mod call_permit;
pub(crate) mod context;
pub(crate) mod error;
pub(crate) mod failures;
pub(crate) mod history;
pub(crate) mod host_permits;
pub(crate) mod name;
pub(crate) mod options;
pub(crate) mod outside_call;
pub(crate) mod pending;
pub(crate) mod progress;
pub(crate) mod resources;
pub(crate) mod step_record;
pub(crate) mod wakers;
