//! The state of the continuous backup of a place at one node, and the problem that follows from it.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::index::PlaceIndex;
use super::names::SegmentId;
use crate::node::{Problem, ProblemKind};
use crate::services::backup::log_backup::LogBackup;

/// It covers a failover.
const GRACE: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct WriterStatus {
    /// `None` until the place has a name, and after the end.
    pub(super) log: Option<Arc<LogBackup>>,
    /// The last segment, while this node writes them.
    pub(super) head: Option<SegmentId>,
    /// How often this node has begun a chain or taken one over.
    pub(super) chains: u64,
    /// The beginning of the first round that has not succeeded. It also covers the replicas of other nodes.
    pub(super) pending_since: Option<Instant>,
    /// Whether this node tries to begin a chain.
    pub(super) is_beginning: bool,
    /// Since when this node's segments have no base.
    pub(super) baseless_since: Option<Instant>,
    /// Why the last round failed.
    pub(super) failure: Option<String>,
    /// Why this node last had to begin a new chain.
    pub(super) last_hole: Option<String>,
}

impl WriterStatus {
    /// The age of the oldest write that the place cannot restore. `now` is the time since 1970.
    pub(super) fn unsaved_age(&self, now: Duration) -> Duration {
        self.segment_delay(now).max(self.baseless_since.map(|it| it.elapsed()).unwrap_or_default())
    }

    /// The age of the oldest write that no segment has.
    pub(super) fn segment_delay(&self, now: Duration) -> Duration {
        self.local_age(now).max(self.pending_since.map(|it| it.elapsed()).unwrap_or_default())
    }

    /// The same for this node's replicas alone.
    pub(super) fn local_age(&self, now: Duration) -> Duration {
        let unsaved_ms = self.log.as_ref().and_then(|log| log.unsaved_since_ms());
        unsaved_ms.map(|since| now.saturating_sub(Duration::from_millis(since))).unwrap_or_default()
    }

    pub(super) fn problem(&self, now: Duration, interval: Duration) -> Option<Problem> {
        let age = self.unsaved_age(now);
        if age <= delay_max(interval) {
            return None;
        }
        let cause = match (&self.failure, self.baseless_since, self.pending_since) {
            (Some(failure), _, _) => failure.as_str(),
            (None, Some(_), _) => "its segments wait for a full backup as their base",
            (None, None, Some(_)) => "a segment takes long, so check that backup.directory does not hang",
            (None, None, None) => {
                "the node that writes its segments fails or hangs, or the first map has no majority"
            }
        };
        let text = format!("the continuous backup lacks the writes of the last {} s: {cause}", age.as_secs());
        Some(Problem::new("backup", text).of_kind(ProblemKind::Backup))
    }

    /// It has no failure, which would show the place to each client with a token.
    pub(super) fn report(&self, now: Duration, interval: Duration) -> Value {
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        json!({
            "log_interval_ms": milliseconds(interval),
            "unsaved_age_ms": milliseconds(self.unsaved_age(now)),
            "is_writer": self.head.is_some(),
            "last_segment_ms": self.head.map(|it| it.time_ms),
            "last_hole": self.last_hole,
        })
    }

    /// Notes whether the place has a base for `head`.
    pub(super) fn note_base(&mut self, index: &PlaceIndex, head: SegmentId) {
        self.baseless_since =
            if index.has_base(head) { None } else { self.baseless_since.or(Some(Instant::now())) };
    }
}

/// An unsaved write that is older than this is a problem.
pub(super) fn delay_max(interval: Duration) -> Duration {
    interval * 2 + GRACE
}
