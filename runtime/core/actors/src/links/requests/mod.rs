//! Requests over a link that wait for their replies.

pub(crate) mod cancelled;
pub(crate) mod link_deadlines;
pub(crate) mod pending;
pub(crate) mod reply;
