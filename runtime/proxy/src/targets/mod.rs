//! Sends a request to the target of its route: an HTTP service, an actor, an entity, an index or a workflow.

pub(crate) mod access;
pub(crate) mod actor;
pub(crate) mod clients;
pub(crate) mod entity;
mod errors;
pub(crate) mod file;
pub(crate) mod http;
pub(crate) mod index;
mod json;
pub(crate) mod live;
pub(crate) mod schemas;
