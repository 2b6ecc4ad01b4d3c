//! The messages between nodes, with one file for each feature. `interfaces` lists those that regions and hosts accept.
//!
//! They lie below `routing` and the features, because a reference to a region names all of them. So features can also send each other
//! messages without importing each other.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod delivery;
pub(crate) mod erasure;
pub(crate) mod feeds;
pub(crate) mod gateway;
pub(crate) mod history;
pub(crate) mod idempotency;
pub(crate) mod import;
pub(crate) mod included_calls;
pub(crate) mod index_error;
pub(crate) mod indexes;
pub(crate) mod interfaces;
pub(crate) mod live;
pub(crate) mod placement;
pub(crate) mod recovery;
pub(crate) mod transactions;
pub(crate) mod unique_values;
pub(crate) mod workflow_inspection;
pub(crate) mod workflows;
