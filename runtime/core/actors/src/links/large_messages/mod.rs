//! Messages that are too large for a frame and travel on streams of their own.

pub(crate) mod incoming;
pub(crate) mod outgoing;
