//! The error of a node's start.

use std::io;
use std::path::PathBuf;

use synod_actors::actor::SpawnError;
use synod_actors::inbound::SystemError;
use synod_storage::OpenError;
use synod_transport::{IdentityError, TransportError};

/// Why a node did not start; nothing runs.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// Something that cannot be a node's or cluster's name.
    #[error("{0:?} is no name: 1 to 63 of a-z, 0-9 and inner hyphens")]
    Name(String),
    /// Neither an identity nor an environment was given.
    #[error("a node needs an identity: give the builder one with .tls(..)")]
    NoIdentity,
    /// The credential could not be read.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// Every peer would refuse the node's certificate.
    #[error("{}: {reason}, so every peer would refuse this node", certificate.display())]
    Unacceptable {
        /// The certificate's file.
        certificate: PathBuf,
        /// What the peers would say.
        reason: TransportError,
    },
    /// The operating system gave no threads, or no actix system runs here.
    #[error("cannot start the node's threads: {0}")]
    Threads(io::Error),
    /// The directory cannot be used.
    #[error("cannot use the directory {}: {source}", directory.display())]
    Directory {
        /// Which.
        directory: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
    /// The log could not be opened.
    #[error("{}: {source}", directory.display())]
    Store {
        /// Of which directory.
        directory: PathBuf,
        /// What was wrong.
        source: OpenError,
    },
    /// The actor system did not start.
    #[error(transparent)]
    System(#[from] SystemError),
    /// The actor that answers for the node's bonds did not come to life.
    #[error("the actor for bonds did not start: {0}")]
    Bonds(SpawnError),
}
