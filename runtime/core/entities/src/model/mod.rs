//! The parts that a program writes: entities, their collections and workflow steps, and the declarations of their kinds.
//!
//! Nothing here sends a message to another node.

pub(crate) mod collections;
pub(crate) mod entity;
pub(crate) mod error_answer;
pub(crate) mod expiry;
pub(crate) mod kinds;
pub(crate) mod one_way;
pub(crate) mod options;
pub(crate) mod principal;
pub(crate) mod rebuild;
pub(crate) mod refusal_conversion;
pub(crate) mod repetition;
pub(crate) mod row_access;
pub(crate) mod settings;
pub(crate) mod state_version;
pub(crate) mod stored_schema;
pub(crate) mod transaction_call;
pub(crate) mod turn_failure;
pub(crate) mod turn_rows;
pub(crate) mod typed;
pub(crate) mod unique_ids;
pub(crate) mod workflow_steps;
