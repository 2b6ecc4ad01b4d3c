//! Backups of a whole cluster, and the parts of one that wait for their services after a restore.
//!
//! One node asks all members for their parts ([`Service::backup`](crate::node::Service::backup)), and streams them into one file. It names no
//! service. `offline` writes such a file into the directories of a new cluster.

mod continuous;
mod coordinator;
mod fold;
mod listing;
mod log_backup;
mod log_cut;
mod restore_monitor;
mod restored_part;
mod restored_replica;
mod segment_source;

pub use crate::node::{BackupError, BackupPart};
pub use crate::storage::{
    ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, RestoredPart, is_archive,
};
#[doc(hidden)]
pub use crate::storage::{GroupMark, LogMarks, SegmentHeader, SegmentReader};
#[doc(hidden)]
pub use continuous::{
    BackupPlace, BaseStart, ContinuousBackup, CoveredSpan, FullBackup, HistoryQuery, INCOMPLETE_SUFFIX,
    NamePage, NoHistory, NoPoint, PLACE_FILE, PlaceCluster, PlaceHistory, PlaceIndex, PlaceMonitor,
    PlaceReader, RestorePoint, SCHEDULE_FILE, SEGMENT_FOLDER, list_all, split_backup_name,
};
pub use coordinator::{ClusterBackup, ClusterBackupOptions};
#[doc(hidden)]
pub use fold::{BackupFold, FoldReport, uncovered_parts};
#[doc(hidden)]
pub use log_backup::{LogBackup, LogBackupOptions};
pub(crate) use restore_monitor::RestoreMonitor;
#[doc(hidden)]
pub use segment_source::{BackupSegment, LogCut};
