//! Backups of a whole cluster, and the parts of one that wait for their services after a restore.
//!
//! One node asks all members for their parts ([`Service::backup`](crate::node::Service::backup)), and streams them into one file. It names no
//! service. `offline` writes such a file into the directories of a new cluster.

mod continuous;
mod coordinator;
mod fold;
mod listing;
mod restore_monitor;
mod restored_part;
mod restored_replica;

pub use crate::node::{BackupError, BackupPart};
pub use crate::storage::{
    ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, RestoredPart, is_archive,
};
#[doc(hidden)]
pub use continuous::{
    BackupPlace, BaseStart, ContinuousBackup, CoveredSpan, FullBackup, NoPoint, PlaceIndex, RestorePoint,
    SEGMENT_FOLDER,
};
pub use coordinator::{ClusterBackup, ClusterBackupOptions};
#[doc(hidden)]
pub use fold::{BackupFold, FoldReport};
pub(crate) use restore_monitor::RestoreMonitor;
