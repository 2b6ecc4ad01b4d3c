//! The error of naming or finding an actor.

use crate::kv::KvError;
use crate::service_error::ServiceError;

/// A name that was not given or not found.
#[derive(Debug, thiserror::Error)]
pub enum NameError {
    /// The node was started without a cluster.
    #[error(transparent)]
    NoCluster(#[from] ServiceError),
    /// Another actor has the name.
    #[error("another actor is called {0:?}")]
    Taken(String),
    /// Only the actor's own node can name it.
    #[error("the actor lives on another node: name it there")]
    Elsewhere,
    /// The cluster's first map did not answer, or refused. An actor that was to be named has no name.
    #[error("the names could not be used: {0}")]
    Map(#[from] KvError),
}
