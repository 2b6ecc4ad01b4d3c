//! The progress of an actor system's shutdown.

use std::sync::atomic::{AtomicBool, AtomicUsize};

use tokio::sync::SetOnce;

use super::offer::Offer;

#[derive(Default)]
pub struct ShutdownState {
    /// A shutdown has begun, and actors or tells of the program may still need other nodes.
    pub(crate) needs_peers: AtomicBool,
    /// The same for the last segment of a continuous backup.
    pub backup_needs_peers: AtomicBool,
    /// Set when the program's actors take no more messages from other nodes.
    pub closed: SetOnce<()>,
    /// The number of open answers whose actors have ended.
    pub(crate) detached_answers: AtomicUsize,
    /// Counts the messages that were accepted and not completed.
    pub(crate) unfinished: AtomicUsize,
}

impl ShutdownState {
    /// Whether such an actor has stopped, as other nodes see it.
    pub(crate) fn hides(&self, offer: &Offer) -> bool {
        offer.is_of_the_program && self.closed.initialized()
    }
}
