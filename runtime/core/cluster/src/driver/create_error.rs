//! The error of creating a machine.

use std::sync::Arc;

use synod_storage::{RecoverError, SnapshotFault};

/// Why a machine is not hosted. Nothing changed on the disk.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CreateError {
    /// It is hosted already, or this process has tried before: what the disk holds of a machine is handed over once.
    #[error("the machine is hosted already, or was since the process started")]
    Exists,
    /// The node's log took the place of a damaged one, and may lack what the machine had promised to others; its protocol does not
    /// outlive that ([`synod_protocols::Protocol::outlives_damage`]).
    #[error(
        "the node's log was damaged and replaced, so {0} may have forgotten what it had promised, and its protocol does not outlive that: \
         let a node of another name take its place"
    )]
    LogReplaced(Arc<str>),
    /// Its log relies on a snapshot that is not there.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// Its snapshot cannot be read.
    #[error("the snapshot cannot be read: {0}")]
    Snapshot(#[from] SnapshotFault),
    /// Its application does not understand the snapshot.
    #[error("the application does not understand the snapshot: {0}")]
    Restore(std::io::Error),
    /// Its application panicked when it was made, or when it was given its state.
    #[error("the application panicked before it was hosted")]
    Panicked,
    /// A record of its log is not one of this protocol.
    #[error("a record of the log is not one of this protocol: {0}")]
    Record(String),
    /// What its disk holds is of no use to a machine with these settings.
    #[error("{0}")]
    Unfit(&'static str),
    /// The driver has stopped.
    #[error("the driver has stopped")]
    Stopped,
}
