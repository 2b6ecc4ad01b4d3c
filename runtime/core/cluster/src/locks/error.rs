//! The error of taking a lock. That another node owns it is no error.

use crate::kv::KvError;
use crate::service_error::ServiceError;

/// A lock that was not taken. What the request may have taken is released in the background.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// The node was started without a cluster.
    #[error(transparent)]
    NoCluster(#[from] ServiceError),
    /// The cluster's first map did not answer, or refused.
    #[error("the lock was not taken: {0}")]
    Map(#[from] KvError),
}
