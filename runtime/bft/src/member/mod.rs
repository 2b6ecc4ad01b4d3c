//! One member of a group on its node: its start, its state machine, its actor and its status.

mod approval;
mod claims;
pub(crate) mod executor;
mod host;
pub(crate) mod local;
pub(crate) mod restore;
mod server;
pub(crate) mod start;
pub(crate) mod status;
mod survey;
