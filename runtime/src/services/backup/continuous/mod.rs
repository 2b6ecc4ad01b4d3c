//! A continuous backup in a folder or a bucket: the writer of its segments, and the points that they give.
//!
//! 1. A *chain* begins with a segment that has only marks. Each further segment continues the one before it, its *parent*.
//! 2. A full backup is a *base* of the chain if it began after one of its segments was stored. An empty *marker* names that segment.
//! 3. Each later segment of the chain is then a *point*.
//!
//! The names of the files are the only state. The caller takes the full backups, and deletes files.

mod index;
#[cfg(test)]
mod index_tests;
mod names;
mod place;
mod service;
mod status;
mod writer;

pub use index::{CoveredSpan, FullBackup, NoPoint, PlaceIndex, RestorePoint};
pub use names::{PLACE_FILE, SEGMENT_FOLDER};
pub use place::BackupPlace;
pub use service::{BaseStart, ContinuousBackup};
