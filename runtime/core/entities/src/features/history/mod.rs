//! The history of an entity: its events with their times and callers, from which its state can be rebuilt.
//!
//! `recording` adds to it in each turn, `requests` is the host's side of all else, and `calls` is the caller's. Workflows have their own histories.

pub(crate) mod calls;
pub(crate) mod declaration;
pub(crate) mod layout;
pub(crate) mod recording;
pub(crate) mod requests;
pub(crate) mod status;
