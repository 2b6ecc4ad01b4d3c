//! The error of a message for which the link or the target has no room.

use bytes::Bytes;
use synod_transport::Lane;
use synod_wire::Head;

/// A frame that did not get onto its link.
#[derive(Debug)]
pub(crate) struct Unsent {
    pub(crate) error: LinkSendError,
    pub(crate) lane: Lane,
    pub(crate) head: Head,
    pub(crate) body: Bytes,
}

/// Why a frame did not get onto a link. Nothing was sent.
#[derive(Debug)]
pub(crate) enum LinkSendError {
    Closed,
    Full,
    TooLarge,
    Encode,
    /// The actor's window is used up.
    Exhausted,
    /// The actor has stopped.
    Gone,
}
