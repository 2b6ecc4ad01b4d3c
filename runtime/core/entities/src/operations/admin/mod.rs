//! Requests from outside the actors: status of shards, plans, failed sends, inspection and untyped calls.

pub(crate) mod failed_sends;
pub(crate) mod feed_pages;
mod gateway_access;
pub(crate) mod inspected_workflows;
pub(crate) mod inspection;
pub(crate) mod open_transactions;
pub(crate) mod plan;
pub(crate) mod reports;
pub(crate) mod set_aside;
pub(crate) mod status_and_calls;
pub(crate) mod stored_collections;
mod stored_schemas;
pub(crate) mod unique_values;
pub(crate) mod workflow_export;
pub(crate) mod workflow_inspection;
pub(crate) mod workflow_reports;
