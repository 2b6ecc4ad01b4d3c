//! Backups of a whole cluster, and the parts of one that wait for their services after a restore.
//!
//! One node asks all members for their parts ([`Service::backup`](crate::node::Service::backup)), and streams them into one file.
//! [`StoppedNode::restore_cluster`](crate::node::StoppedNode::restore_cluster) writes such a file into the directories of a new cluster.

pub use crate::backup::{ClusterBackup, ClusterBackupOptions};
pub use synod_cluster::node::{BackupError, BackupPart};
pub use synod_storage::{ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, RestoredPart};
