//! The error of starting a service.

use synod_actors::actor::SpawnError;
use synod_storage::WriteFault;

use crate::driver::CreateError;
use crate::node::KeysError;
use crate::queue_error::QueueError;

/// Why a service was not begun on a node; nothing of it runs.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServiceError {
    /// The node keeps nothing.
    #[error(
        "the node has no directory, so it cannot keep what the service promises: give the builder one with .directory(..)"
    )]
    NoDirectory,
    /// A member's name is no name.
    #[error("{0:?} is no name: 1 to 63 of a-z, 0-9 and inner hyphens")]
    Name(String),
    /// This node is not among the members.
    #[error("this node, {0}, is not among the members")]
    NotMember(String),
    /// The settings contradict each other.
    #[error("{0}")]
    Settings(String),
    /// A service of this name was removed from this node, where its name cannot be used again. Nothing runs, and nothing changed.
    #[error("the service {0} was removed from this node, and does not come back: choose another name")]
    Removed(String),
    /// The service has ended on this node, but that it was removed could not be made durable: it may be there again when the node
    /// starts anew.
    #[error("the service {name} has ended, and may be back after a restart: {source}")]
    NotRemoved {
        /// Which.
        name: String,
        /// What the log said.
        source: WriteFault,
    },
    /// The node's store of records by key cannot be used.
    #[error("records cannot be kept by key: {0}")]
    Keys(#[from] KeysError),
    /// The queue could not be opened.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// The machine could not be hosted.
    #[error(transparent)]
    Create(#[from] CreateError),
    /// The actor through which other nodes reach the service could not be spawned.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
}
