//! The options, changes and limits of the keyed store.
//!
//! No behaviour beyond defaults.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use synod_telemetry::Metrics;
use synod_wire::address::MachineId;

use crate::disk::Disk;
use crate::log_options::{DamagedLog, SetAside};
use crate::worker::Worker;

/// Maximum size of a key in bytes.
pub const KEY_BYTES_MAX: usize = 4 << 10;
/// Maximum size of a value in bytes.
pub const VALUE_BYTES_MAX: usize = 16 << 20;
/// Maximum size of all changes of one write in bytes, their headers included.
pub const WRITE_BYTES_MAX: usize = 1 << 30;
/// The smallest segment.
const SEGMENT_BYTES_MIN: u64 = 4 << 10;
/// The largest segment: the offset of a record is 32 bits, and the last write may be a large one.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// A new value of a key, or its deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Whose record.
    pub machine: MachineId,
    /// Its key, at most [`KEY_BYTES_MAX`] bytes.
    pub key: Bytes,
    /// Its value, at most [`VALUE_BYTES_MAX`] bytes; `None` deletes the record.
    pub value: Option<Bytes>,
}

/// How the store is laid out on the disk. May differ from one opening to the next.
#[derive(Clone, Debug)]
pub struct KeysOptions {
    /// The size at which a segment is full, in bytes. Space is reclaimed in pieces of this size. A little more than that is
    /// kept free at the end of the newest segment, so that deletions and cleaning work on a full disk; less in a store that has only one.
    pub segment_bytes: u64,
}

impl Default for KeysOptions {
    fn default() -> Self {
        Self { segment_bytes: 64 << 20 }
    }
}

impl KeysOptions {
    /// Small segments, for simulation: every path is walked often.
    #[must_use]
    pub fn sim() -> Self {
        Self { segment_bytes: 256 << 10 }
    }

    /// The options with a segment size that is possible.
    pub(crate) fn clamped(&self) -> Self {
        Self { segment_bytes: self.segment_bytes.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX) }
    }
}

/// What it takes to open [`Keys`](crate::keys::handle::Keys).
pub struct OpenKeys {
    /// Where the records are kept. The caller has claimed it, and gives it back after the store is closed.
    pub disk: Arc<dyn Disk>,
    /// Runs writes and cleaning.
    pub writer: Arc<dyn Worker>,
    /// Runs reads, so that they do not wait for a sync.
    pub reader: Arc<dyn Worker>,
    /// How the store is laid out.
    pub options: KeysOptions,
    /// What is done when the store is damaged.
    pub damaged: DamagedLog,
    /// Names a store that is made. Until its first write a store has no files, and the same seed gives the same name again.
    pub seed: u64,
    /// Where the store counts.
    pub metrics: Metrics,
}

/// What was found when the store was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysReport {
    /// Segments found.
    pub segments: u64,
    /// Segments that were read whole because they had no index file, or a damaged one. The newest one never has an index file.
    pub segments_scanned: u64,
    /// Records that are of use.
    pub records: u64,
    /// Bytes of a torn tail that were cut: what was being written when the node went down.
    pub torn_bytes: u64,
    /// The damaged store in whose place this opening put an empty one.
    pub replaced: Option<SetAside>,
    /// Where damaged stores are kept that were set aside by this opening and by earlier ones, relative to the disk's root.
    pub set_aside: Vec<PathBuf>,
}
