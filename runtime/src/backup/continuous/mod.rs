//! A continuous backup in a folder or a bucket: the writer of its segments, and the points that they give.
//!
//! 1. A *chain* begins with a segment that has only marks. Each further segment continues the one before it, its *parent*.
//! 2. A full backup is a *base* of the chain if it began after one of its segments was stored. An empty *marker* names that segment.
//! 3. Each later segment of the chain is then a *point*.
//! 4. A *line* is a cluster and the clusters that were restored from it. Two clusters that ran at the same time are *siblings*.
//!
//! The names of the files are the only state. The caller takes the full backups, and deletes files.

mod history;
#[cfg(test)]
mod history_tests;
mod index;
#[cfg(test)]
mod index_tests;
mod lineage;
mod monitor;
mod names;
mod place;
mod point;
mod review;
mod segment_listing;
mod service;
mod truncated_files;
mod writer;
mod writer_state;

pub use history::{HistoryQuery, NoHistory, PlaceHistory, PlaceReader};
pub use index::{FullBackup, PlaceIndex};
pub use lineage::PlaceCluster;
pub use monitor::PlaceMonitor;
pub use names::{INCOMPLETE_SUFFIX, PLACE_FILE, SCHEDULE_FILE, SEGMENT_FOLDER, split_backup_name};
pub use place::{BackupPlace, NamePage, list_all};
pub use point::{NoPoint, RestorePoint};
pub use service::{BaseStart, ContinuousBackup};
