//! Backups of a whole cluster, and the parts of one that wait for their services after a restore.
//!
//! One node asks all members for their parts ([`Service::backup`](crate::node::Service::backup)), and streams them into one file. It names no
//! service. `offline` writes such a file into the directories of a new cluster.

mod coordinator;
mod exports;
mod listing;
mod messages;
mod pending;
mod remote_export;
mod restore_monitor;
mod restored_part;
mod restored_replica;

pub use crate::node::{BackupError, BackupPart};
pub use crate::storage::{
    ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, RestoredPart, is_archive,
};
pub use coordinator::{ClusterBackup, ClusterBackupOptions};
pub(crate) use exports::Exports;
pub(crate) use pending::{PendingPart, pending_part, pending_parts, read_pending_row, restore_rows};
pub(crate) use remote_export::RemoteExports;
pub(crate) use restore_monitor::RestoreMonitor;
