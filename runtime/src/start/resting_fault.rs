//! The error of commands on the directory of a node that does not run.

use std::io;
use std::path::{Path, PathBuf};

use synod_cluster::stopped_replica::error::OfflineFault;
use synod_storage::{BackupFault, OpenError};

/// Why a node's directory gave no backup, or did not come to hold one.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestingFault {
    /// There is no node's data.
    #[error("{}: there is no data of a node", directory.display())]
    Absent {
        /// Where.
        directory: PathBuf,
    },
    /// The group that is to be restored would have witnesses; nothing was changed.
    #[error(
        "a group is restored without witnesses: leave members.witnesses out, and take them in when the others run (synod member add NODE --witness)"
    )]
    Witnesses,
    /// Something is there already; nothing was changed.
    #[error("{}: it is not empty, and a restore replaces nothing", directory.display())]
    Occupied {
        /// What would be replaced.
        directory: PathBuf,
    },
    /// The data cannot be opened: it is damaged, of a later version, or in use by a node that runs.
    #[error("{}: {source}", directory.display())]
    Open {
        /// Where.
        directory: PathBuf,
        /// What was wrong.
        source: OpenError,
    },
    /// The state cannot be read or written.
    #[error("{}: {source}", directory.display())]
    State {
        /// Where.
        directory: PathBuf,
        /// What was wrong.
        source: OfflineFault,
    },
    /// The backup cannot be written.
    #[error(transparent)]
    Backup(#[from] BackupFault),
    /// The operating system refused an operation.
    #[error("{}: cannot {deed} it: {source}", path.display())]
    Io {
        /// What was to be done.
        deed: &'static str,
        /// To what.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
}

pub(super) fn refused(deed: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RestingFault {
    let path = path.to_owned();
    move |source| RestingFault::Io { deed, path, source }
}
