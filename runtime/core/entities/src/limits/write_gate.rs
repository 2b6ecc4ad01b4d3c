//! Tells whether a host's merges leave memory and disk for further writes. Its upkeep sets this, and its regions obey.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use synod_telemetry::{Counter, Metrics};

use crate::limits::memory_budget::MemoryBudget;

/// One for all pools of a host.
pub(crate) struct WriteGate {
    budget: Arc<MemoryBudget>,
    /// The memory of the changes that can be merged. While writers are paced, regions add to it between two measurements.
    pub(crate) changes: AtomicUsize,
    /// The changes up to which paced writers may go now. `usize::MAX` while they are not paced.
    pub(crate) ceiling: AtomicUsize,
    pub(crate) has_failed_merges: AtomicBool,
    pub(crate) lacks_room: AtomicBool,
    /// Whether this host is blocked, and leads a shard that no other host can take.
    pub(crate) lacks_successor: AtomicBool,
    pub(crate) delayed: Counter,
    pub(crate) refused: Counter,
}

/// What becomes of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WritePressure {
    Open,
    /// It waits for merges, unless it is small and its sender has waited long.
    Paced,
    /// It waits, because merges fail or are far behind.
    Stopped,
    /// The disk lacks room. It waits for the shard's next host, unless it deletes.
    HandingOver,
    /// The disk lacks room. It is refused, unless it deletes.
    Full,
}

impl WriteGate {
    pub(crate) fn new(budget: Arc<MemoryBudget>, metrics: &Metrics) -> Arc<Self> {
        let (changes, has_failed_merges, lacks_room, lacks_successor) = Default::default();
        Arc::new(Self {
            budget,
            changes,
            ceiling: AtomicUsize::new(usize::MAX),
            has_failed_merges,
            lacks_room,
            lacks_successor,
            delayed: metrics
                .counter("synod_entity_delayed_writes", "Attempts to write that had to wait for merges"),
            refused: metrics
                .counter("synod_entity_refused_writes", "Writes refused because merges lack disk space"),
        })
    }

    /// For a region with so many bytes of changes that wait for its log.
    pub(crate) fn pressure(&self, staged_bytes: usize) -> WritePressure {
        if self.lacks_room() {
            let stays = self.lacks_successor.load(Ordering::Relaxed);
            return if stays { WritePressure::Full } else { WritePressure::HandingOver };
        }
        if self.is_blocked() || self.holds_rounds() {
            return WritePressure::Stopped;
        }
        let is_early =
            self.changes.load(Ordering::Relaxed) + staged_bytes > self.ceiling.load(Ordering::Relaxed);
        if is_early || self.holds_writers() { WritePressure::Paced } else { WritePressure::Open }
    }

    pub(crate) fn is_paced(&self) -> bool {
        self.ceiling.load(Ordering::Relaxed) != usize::MAX
    }

    pub(crate) fn lacks_room(&self) -> bool {
        self.lacks_room.load(Ordering::Relaxed)
    }

    /// Whether changes have used up their slack.
    pub(crate) fn holds_writers(&self) -> bool {
        self.excess() > self.budget.slack()
    }

    /// Whether even admitted changes wait, such as those of open transactions. Without room they go on, or deletes would wait behind them.
    pub(crate) fn holds_rounds(&self) -> bool {
        self.excess() > 2 * self.budget.slack() && !self.lacks_room()
    }

    /// Whether other hosts should lead this one's shards.
    pub(crate) fn is_blocked(&self) -> bool {
        self.lacks_room() || (self.has_failed_merges.load(Ordering::Relaxed) && self.holds_writers())
    }

    fn excess(&self) -> usize {
        self.changes.load(Ordering::Relaxed).saturating_sub(self.budget.part())
    }
}
