//! [`Ownership`]: what an owner knows of its row: the fencing token, and whether the row is still its own.

use std::sync::{Arc, Weak};
use std::time::Duration;

use synod_protocols::LogIndex;
use tokio::sync::watch;

use crate::kv::{Compare, Expect};
use crate::locks::lease::NodeLease;

/// What a node owns, for those who act in its name. Clones are the same. It keeps nothing alive.
#[derive(Clone, Debug)]
pub struct Ownership {
    key: Arc<str>,
    token: LogIndex,
    lease: Weak<NodeLease>,
    /// Closed when the row is given up.
    released: watch::Receiver<()>,
}

impl Ownership {
    /// That of a row which was written at the index `token`. It ends with the lease, or when the sender is dropped.
    pub(super) fn begin(key: Arc<str>, token: LogIndex, lease: &Arc<NodeLease>) -> (Self, watch::Sender<()>) {
        let (owner, released) = watch::channel(());
        (Self { key, token, lease: Arc::downgrade(lease), released }, owner)
    }

    /// The fencing token: larger than that of every earlier owner of the same name.
    ///
    /// Send it with each write to a storage outside the cluster. That storage has to refuse a token that is smaller than the largest one it has seen.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.token.0
    }

    /// Whether this is still the owner. While it is, no other node owns the same.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.released.has_changed().is_ok() && self.lease.upgrade().is_some_and(|lease| lease.holds())
    }

    /// Completes when this is no longer the owner.
    pub async fn lost(&self) {
        let mut released = self.released.clone();
        let Some(lease) = self.lease.upgrade() else { return };
        tokio::select! {
            () = lease.ended() => {}
            // Nothing is ever sent.
            _closed = released.changed() => {}
        }
    }

    /// How long ago the time of its lease ran out.
    pub(crate) fn overdue(&self) -> Duration {
        self.lease.upgrade().map_or(Duration::ZERO, |lease| lease.overdue())
    }

    /// A condition for transactions on [`Cluster::map`](crate::members::Cluster::map): the map refuses them when this is no longer the
    /// owner.
    #[must_use]
    pub fn fence(&self) -> Compare {
        Compare { key: self.key.to_string(), expect: Expect::Index(self.token) }
    }
}
