//! The JSON schemas of a kind's messages, workflows and indexes. Hosts make them, and nodes without the types fetch them.

pub(crate) mod cache;
mod conversion;
mod fetching;
