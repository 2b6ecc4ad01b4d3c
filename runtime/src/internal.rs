//! The names that the other crates of synod, their macros and their tests need beyond the API. They change in any release.

pub use actix;
pub use synod_actors as actors;
pub use synod_cluster as cluster;
pub use synod_entities as entities;
pub use synod_macros::{Wire, interface, keep as for_entities};
pub use synod_storage as storage;
pub use synod_telemetry as telemetry;
pub use synod_wire as wire;

pub use crate::backup::offline::RestoreOptions;
pub use crate::backup::{
    BackupFold, BackupPlace, BackupSegment, BaseStart, ContinuousBackup, FoldReport, FullBackup,
    HistoryQuery, INCOMPLETE_SUFFIX, LogBackup, LogBackupOptions, LogCut, NamePage, NoHistory, NoPoint,
    PLACE_FILE, PlaceCluster, PlaceHistory, PlaceIndex, PlaceMonitor, PlaceReader, ProgramMachines,
    RestorePoint, SCHEDULE_FILE, SEGMENT_FOLDER, list_all, log_backup, split_backup_name, uncovered_parts,
};
pub use crate::health::{judge, recent_verdict, replace_member, verdict_within};
pub use crate::start::replace_damaged_log;
