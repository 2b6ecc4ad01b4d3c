//! The time of this node's last publication to each topic, so that a new subscriber's node can tell whether it has missed a publication.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use synod_protocols::Timestamp;

use synod_wire::address::stable_hash;

/// Topics that share a slot only cause needless reports of a loss.
const SLOTS: u64 = 1024;

/// A table of fixed size, because a topic's handle may live for only one publication.
pub(super) struct PublicationTimes(Vec<AtomicU64>);

impl PublicationTimes {
    pub(super) fn new() -> Self {
        Self((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }

    /// Call it before you read the topic's routes. Their lock orders it with [`PublicationTimes::last`].
    pub(super) fn note(&self, topic: &str, now: Timestamp) {
        self.slot(topic).fetch_max(now.0, Relaxed);
    }

    /// No publication is later. Call it after you have changed the topic's routes.
    pub(super) fn last(&self, topic: &str) -> Timestamp {
        Timestamp(self.slot(topic).load(Relaxed))
    }

    fn slot(&self, topic: &str) -> &AtomicU64 {
        &self.0[(stable_hash(topic.as_bytes()) % SLOTS) as usize]
    }
}
