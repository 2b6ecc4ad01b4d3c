//! Backups of a whole cluster, and the parts of one that wait for their services after a restore.

mod continuous;
mod coordinator;
mod fold;
mod listing;
pub mod log_backup;
mod log_cut;
pub(crate) mod offline;
pub(crate) mod program_machines;
mod restore_monitor;
mod segment_source;

pub use continuous::{
    BackupPlace, BaseStart, ContinuousBackup, FullBackup, HistoryQuery, INCOMPLETE_SUFFIX, NamePage,
    NoHistory, NoPoint, PLACE_FILE, PlaceCluster, PlaceHistory, PlaceIndex, PlaceMonitor, PlaceReader,
    RestorePoint, SCHEDULE_FILE, SEGMENT_FOLDER, list_all, split_backup_name,
};
pub use coordinator::{ClusterBackup, ClusterBackupOptions};
pub use fold::{BackupFold, FoldReport, uncovered_parts};
pub use log_backup::{LogBackup, LogBackupOptions};
pub(crate) use restore_monitor::RestoreMonitor;
pub use segment_source::{BackupSegment, LogCut};

pub(crate) use coordinator::backup_all;
pub use log_backup::log_backup;
pub use program_machines::ProgramMachines;
