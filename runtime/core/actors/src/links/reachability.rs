//! The state of the link to one incarnation of a peer, which decides whether a message may be sent.

use std::sync::Arc;

use super::session::Session;

/// What is known about the way to one incarnation of a peer.
pub(crate) enum Reachability {
    /// The link is there; its connection may be away for a while.
    Up(Arc<Session>),
    /// The link may come up: somebody dials, or it was up before.
    Expected,
    /// The peer has started again since.
    Stale,
    /// The peer was taken for dead, and a watcher was told so.
    Quarantined,
    /// The peer shut down.
    Departed,
    /// Nobody dials this peer.
    Nowhere,
}
