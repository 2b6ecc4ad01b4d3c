//! The storage of a node: a disk behind a trait, one write-ahead log for all its Raft groups, a keyed store, snapshots, and backup files.
//!
//! [`Store`] is the whole, and [`Log`], [`Keys`] and [`Snapshots`] are its parts.
//!
//! This crate never interprets a record, which is the business of the protocol that wrote it, and never talks to another node.
//!
//! Programs use it through the crate `synod`. Its other public items serve the crates of synod, and change in any release.
#![allow(missing_docs)]

mod backup;
mod damaged_files;
mod disk;
mod incarnation;
mod keys;
mod log;
mod log_options;
mod page;
mod platform;
mod real_disk;
mod removed;
mod scratch;
mod sim_disk;
mod snapshot;
mod start;
#[cfg(test)]
mod steps;
mod store;
mod thread_worker;
#[cfg(test)]
mod traced;
mod worker;

pub use backup::{ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, RestoredPart, is_archive};
pub use backup::{
    ArchiveEncoder, LAST_FRAME_BYTES_MAX, SectionHeader, has_last_frame, is_segment, put_segment_record,
};
pub use backup::{BackupFault, BackupHeader, BackupReader, write_backup};
pub use backup::{GroupMark, LogMarks, SegmentHeader, SegmentReader};
pub use damaged_files::damaged_files;
pub use disk::{Disk, DiskFile};
pub use incarnation::next_incarnation;
pub use keys::{
    Change, KEY_BYTES_MAX, Keys, KeysOptions, KeysReport, OpenKeys, VALUE_BYTES_MAX, WRITE_BYTES_MAX,
};
pub use log::WriteFault;
pub use log::{Log, LogFailure, OpenError, ReadFault};
pub use log_options::{DamagedLog, LogOptions, OpenReport};
pub use log_options::{RecoveredLog, SetAside, Write};
pub use page::{read_page, write_page};
pub use real_disk::RealDisk;
pub use scratch::ScratchStore;
pub use sim_disk::{DiskCosts, DiskFaults, SimDisk};
pub use snapshot::{JobPauses, OlderRuns, OnWritten, RunPieces, RunSource, RunStream, RunThrottle};
pub use snapshot::{ReadBack, SnapshotCheck, SnapshotContent, SnapshotFile, SnapshotLane};
pub use snapshot::{SnapshotBody, SnapshotFault, SnapshotReader, SnapshotReceiver, Snapshots};
pub use start::OpenStore;
pub use start::{OtherCopies, RESTORING};
pub use store::{RecoverError, RecoveredMachine, Store, StoreFailure};
pub use thread_worker::ThreadWorker;
pub use worker::Worker;
