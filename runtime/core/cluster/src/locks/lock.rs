//! [`Lock`]: a name that one owner in the cluster has at a time.
//!
//! A request that may only read can take and release one, because a consistent read may need it. It holds no data.

use std::fmt;
use std::ops::Deref;
use std::pin::pin;

use synod_actors::actor::CallRules;
use synod_macros::boxed;

use crate::locks::claim::Claim;
use crate::locks::error::LockError;
use crate::locks::leaseholder::Leaseholder;
use crate::locks::ownership::Ownership;
use crate::node::Node;

/// The rows of locks, by name.
const LOCKS: &str = "synod/locks/";

/// A lock that this node owns. Dropping it releases it in the background.
#[must_use = "a lock that is dropped is released"]
pub struct Lock {
    claim: Claim,
}

impl Node {
    /// Waits until this node owns the lock of this name. Nothing is left of a call that you give up, for example with `tokio::time::timeout`.
    ///
    /// Waiting calls are served in no particular order. A second call on the same node waits as on any other.
    ///
    /// # Errors
    /// [`LockError`]. While the cluster has no majority, the call waits.
    #[boxed]
    pub async fn lock(&self, name: &str) -> Result<Lock, LockError> {
        let (holder, key) = (Leaseholder::of(self)?, format!("{LOCKS}{name}"));
        let claim = CallRules::default().around(pin!(holder.claim_when_free(&key, ""))).await.0?;
        Ok(Lock { claim })
    }

    /// Owns the lock of this name if it is free; `None` if it is not. It first waits for the release of a guard that this node has dropped.
    ///
    /// # Errors
    /// [`LockError`].
    #[boxed]
    pub async fn try_lock(&self, name: &str) -> Result<Option<Lock>, LockError> {
        let (holder, key) = (Leaseholder::of(self)?, format!("{LOCKS}{name}"));
        let claim = CallRules::default().around(pin!(holder.claim(&key, ""))).await.0?;
        Ok(claim.map(|claim| Lock { claim }))
    }
}

impl Lock {
    /// Releases the lock. Completes when another node can own it.
    #[boxed]
    pub async fn release(self) {
        CallRules::default().around(pin!(self.claim.release())).await;
    }
}

impl Deref for Lock {
    type Target = Ownership;

    fn deref(&self) -> &Ownership {
        self.claim.ownership()
    }
}

impl fmt::Debug for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.claim.ownership().fmt(f)
    }
}
