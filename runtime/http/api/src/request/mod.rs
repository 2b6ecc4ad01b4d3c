//! Parsers for the parts of an HTTP request.

pub(crate) mod body;
pub(crate) mod deadline;
pub(crate) mod group_path;
pub mod key;
pub(crate) mod precondition;
pub(crate) mod query;
