//! The pins by which continuous backups keep entries in the logs of a node's replicas.
//!
//! Each place of a backup has saved each group up to some mark. A replica keeps its log from the lowest one. All replicas of a node share
//! one bound in bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use synod_protocols::LogIndex;
use synod_protocols::raft::{LogPin, Raft};
use synod_protocols::vec_map::VecMap;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The pins of one node.
#[derive(Default)]
pub(crate) struct LogPins {
    pub(crate) table: Mutex<PinTable>,
    /// The bytes that all replicas keep, as of their last snapshot or the last move of a pin.
    bytes: AtomicU64,
}

#[derive(Default)]
pub(crate) struct PinTable {
    pub(crate) places: VecMap<String, PinnedPlace>,
    /// Whether a task ends the leases.
    pub(crate) has_task: bool,
}

/// What one place has saved.
pub(crate) struct PinnedPlace {
    /// The mark of each group that it covers. `None` until its writer has sent them, which pins all logs whole.
    pub(crate) marks: Option<VecMap<String, LogIndex>>,
    /// The time of those marks.
    pub(crate) taken_ms: u64,
    /// The time of the oldest write here that it lacks.
    pub(crate) unsaved_since_ms: Option<u64>,
    pub(crate) bytes_max: u64,
    pub(crate) purge_wait: Duration,
    pub(crate) lease_end: Instant,
}

/// What all places together need of one group.
struct PinDemand {
    /// The lowest mark.
    saved: LogIndex,
    bytes_max: u64,
    purge_wait: Duration,
}

/// The share of a replica that continuous backups cover.
pub(crate) struct ReplicaPin {
    pins: Arc<LogPins>,
    service: Arc<str>,
    /// The disk had no entry up to this one at the start.
    compacted: LogIndex,
    /// The last entry that a backup has to save.
    written: AtomicU64,
    purged: AtomicU64,
    /// Its part of [`LogPins::bytes`].
    bytes: AtomicU64,
}

impl LogPins {
    pub(crate) fn is_empty(&self) -> bool {
        self.table.lock().places.is_empty()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl PinnedPlace {
    /// `None` if it does not cover the group.
    pub(crate) fn mark_of(&self, service: &str) -> Option<LogIndex> {
        self.marks.as_ref().map_or(Some(LogIndex::ZERO), |marks| marks.lookup(service).copied())
    }
}

impl ReplicaPin {
    pub(crate) fn new(pins: Arc<LogPins>, service: Arc<str>, compacted: LogIndex) -> Self {
        let (written, purged, bytes) = Default::default();
        Self { pins, service, compacted, written, purged, bytes }
    }

    pub(crate) fn written(&self) -> LogIndex {
        LogIndex(self.written.load(Ordering::Relaxed))
    }

    /// Makes the next segment reach at least this entry.
    pub(crate) fn note_write(&self, index: LogIndex) {
        if index > self.written() {
            self.written.fetch_max(index.0, Ordering::Relaxed);
        }
    }

    /// Waits a while until all places have the entries up to `index`, and then releases those. `false` if no place covers this group.
    pub(crate) async fn purge(&self, index: LogIndex) -> bool {
        // Even ticks have to be saved, or the next segment could not begin.
        self.note_write(index);
        let begun = Instant::now();
        while let Some(demand) = self.demand() {
            if demand.saved >= index || begun.elapsed() >= demand.purge_wait {
                self.purged.fetch_max(index.0, Ordering::Relaxed);
                return true;
            }
            sleep(POLL_INTERVAL).await;
        }
        false
    }

    /// `None` if no place covers this group.
    fn demand(&self) -> Option<PinDemand> {
        let table = self.pins.table.lock();
        let demands = table.places.values().filter_map(|place| {
            let saved = place.mark_of(&self.service)?;
            Some(PinDemand { saved, bytes_max: place.bytes_max, purge_wait: place.purge_wait })
        });
        demands.reduce(|one, other| PinDemand {
            saved: one.saved.min(other.saved),
            bytes_max: one.bytes_max.max(other.bytes_max),
            purge_wait: one.purge_wait.max(other.purge_wait),
        })
    }

    /// Gives the replica's machine its present pin, with the bytes that the node's other replicas leave.
    pub(crate) fn apply(&self, machine: &mut Raft) {
        let Some(demand) = self.demand() else {
            self.count(0);
            return machine.pin_log(None);
        };
        let mut pin = LogPin::default();
        // The marked entry stays too, because the next segment compares its checksum.
        pin.after = LogIndex(demand.saved.0.saturating_sub(1)).max(self.compacted);
        let others = self.count(machine.retained_bytes(pin.after).min(demand.bytes_max));
        pin.bytes_max = demand.bytes_max.saturating_sub(others);
        pin.purged = LogIndex(self.purged.load(Ordering::Relaxed));
        machine.pin_log(Some(pin));
    }

    /// Notes the bytes of this replica, and gives those of the others.
    fn count(&self, bytes: u64) -> u64 {
        let before = self.bytes.swap(bytes, Ordering::Relaxed);
        self.pins.bytes.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed).wrapping_sub(before)
    }
}

impl Drop for ReplicaPin {
    fn drop(&mut self) {
        self.count(0);
    }
}
