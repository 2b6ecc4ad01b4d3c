//! The questions that the node with the viewer sends to all members, and their reports.

pub(crate) mod cpu_limit;
pub(crate) mod messages;
pub(crate) mod server;
pub(crate) mod survey;
