//! Backups of a whole cluster, and the parts of one that wait for their services after a restore.
//!
//! One node asks all members for their parts ([`Service::backup`](crate::node::Service::backup)), and streams them into one file. It names no
//! service. `offline` writes such a file into the directories of a new cluster.

pub use crate::backup::{ClusterBackup, ClusterBackupOptions};
pub use synod_cluster::node::{BackupError, BackupPart};
pub use synod_storage::{
    ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, RestoredPart, is_archive,
};
