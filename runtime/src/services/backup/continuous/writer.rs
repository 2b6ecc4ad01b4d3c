//! The task that stores a segment in each interval, while its node has the lock of the place.
//!
//! The lock only saves work. Two writers store two children of one segment, and each of them is a point.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::names::{SegmentId, SegmentName, timeline_of};
use super::place::{BackupPlace, identify, read_chains};
use super::status::{WriterStatus, delay_max};
use crate::node::{BackupError, Node};
use crate::services::backup::log_backup::{LogBackup, LogBackupOptions};
use crate::services::backup::segment_source::{BackupSegment, LogCut};
use crate::services::kv::{Call, Consistency, Put};
use crate::services::locks::Lock;
use crate::services::members::Cluster;
use crate::storage::{LogMarks, SegmentReader};
use crate::telemetry::Counter;

/// The rows with the name of each node's place.
const PLACE_KEYS: &str = "synod/names/cluster/backup-places/";
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// After so many failed rounds, another node gets the lock. It may reach the hosts and the place that this one does not.
const FAILURES_MAX: u32 = 3;
/// The time that other nodes then get to take the lock. It doubles up to the interval, because each failed round may pause writes.
const RELEASE_PAUSE: Duration = Duration::from_secs(5);
/// A node that hangs in a round releases the lock after this time.
const ROUND_TIME_MAX: Duration = Duration::from_secs(60);
/// Another node that keeps the lock for so long has succeeded, or reports its own failure.
const TAKEOVER_TIME: Duration = Duration::from_secs(20);
/// How often each node checks that its place is still the same one.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(10);
/// How often the writer checks that nobody has deleted its base or a segment.
const REVIEW_INTERVAL: Duration = Duration::from_secs(300);
const HEADER_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriterPhase {
    Running,
    /// The node shuts down, and waits for one more round.
    Stopping,
    Ended,
}

/// What the task shares with the node's service.
pub(super) struct WriterContext {
    pub(super) place: Arc<dyn BackupPlace>,
    pub(super) interval: Duration,
    pub(super) status: Mutex<WriterStatus>,
    pub(super) phase: watch::Sender<WriterPhase>,
    pub(super) holes: Counter,
}

pub(super) struct SegmentWriter {
    pub(super) node: Node,
    pub(super) options: LogBackupOptions,
    pub(super) context: Arc<WriterContext>,
}

/// The last segment of the place.
struct ChainHead {
    /// Its number is 0 if the place has none.
    id: SegmentId,
    /// `None` if no segment can continue it.
    marks: Option<LogMarks>,
    /// The fault for which a new chain has to begin.
    hole: Option<String>,
}

impl WriterContext {
    /// Lists the place, and notes whether this node's segments have a base. Returns the last segment of `timeline`.
    pub(super) async fn review(&self, timeline: u64) -> io::Result<Option<SegmentId>> {
        let (head, chains) = {
            let status = self.status.lock();
            (status.head, status.chains)
        };
        let index = read_chains(&*self.place).await?;
        let mut status = self.status.lock();
        if let Some(head) = head.filter(|_| status.chains == chains) {
            status.note_base(&index, head);
        }
        Ok(status.head.or(index.head(timeline)))
    }
}

impl SegmentWriter {
    /// Ends after the last round of a node that shuts down.
    pub(super) async fn run(&self) {
        let (cluster, identity, timeline) = loop {
            // A node without an identity is not ready, and reports that itself.
            if let Ok(cluster) = self.node.cluster()
                && let Some(identity) = cluster.identity()
                && let Some(timeline) = timeline_of(&identity)
            {
                break (cluster, identity, timeline);
            }
            sleep(RETRY_PAUSE).await;
        };
        let mut name = self.first_name(&cluster, &identity).await;
        loop {
            let log = Arc::new(self.node.log_backup(&name, self.options.clone()));
            self.context.status.lock().log = Some(log.clone());
            name = tokio::select! {
                biased;
                changed = self.changed_name(&cluster, &identity, &name) => changed,
                () = self.write_in_turn(&log, &name, timeline) => return,
                () = self.keep_reviewing(timeline) => return,
            };
            self.context.status.lock().head = None;
        }
    }

    /// The name of the place. A node that starts while the place is down takes the name from its row, so that the logs stay pinned.
    async fn first_name(&self, cluster: &Cluster, identity: &str) -> String {
        self.context.status.lock().pending_since = Some(Instant::now());
        let name = loop {
            match self.identify(identity).await {
                Ok(name) => break name,
                Err(error) => self.note_failure(&BackupError::of(error)),
            }
            if let Some(name) = self.recorded_name(cluster).await.filter(|it| it.starts_with(identity)) {
                break name;
            }
            sleep(RELEASE_PAUSE).await;
        };
        let mut status = self.context.status.lock();
        status.pending_since = None;
        status.failure = None;
        name
    }

    /// Stores `name` in this node's row, and completes with the new name once the place has been emptied and named again.
    async fn changed_name(&self, cluster: &Cluster, identity: &str, name: &str) -> String {
        let mut is_recorded = false;
        loop {
            is_recorded = is_recorded
                || self.recorded_name(cluster).await.is_some_and(|it| it == name)
                || cluster
                    .map()
                    .put(Put::new(self.place_key(), name.to_owned()), Call::default())
                    .await
                    .is_ok();
            sleep(IDENTIFY_INTERVAL).await;
            match self.identify(identity).await {
                Ok(found) if found != name => return found,
                // The writer reports a place that is down.
                Ok(_) | Err(_) => {}
            }
        }
    }

    async fn identify(&self, identity: &str) -> io::Result<String> {
        let proposal = format!("{:013}.{}", self.now_ms(), self.node.name());
        identify(&*self.context.place, identity, &proposal).await
    }

    async fn recorded_name(&self, cluster: &Cluster) -> Option<String> {
        let row = cluster.map().get(&self.place_key(), Consistency::Linearizable).await.ok()?.value?;
        String::from_utf8(row.value.to_vec()).ok()
    }

    fn place_key(&self) -> String {
        format!("{PLACE_KEYS}{}", self.node.name())
    }

    /// Never ends.
    async fn keep_reviewing(&self, timeline: u64) {
        loop {
            let began = Instant::now();
            sleep(IDENTIFY_INTERVAL).await;
            // A missing base is looked for more often, because another node may take it.
            while began.elapsed() < REVIEW_INTERVAL && self.context.status.lock().baseless_since.is_none() {
                sleep(IDENTIFY_INTERVAL).await;
            }
            if self.context.status.lock().head.is_some() {
                let _reported_by_the_next_round = self.context.review(timeline).await;
            }
        }
    }

    /// Ends after the last round of a node that shuts down.
    async fn write_in_turn(&self, log: &LogBackup, name: &str, timeline: u64) {
        let name = format!("synod/backup/segments/{name}");
        let mut failures = 0_u32;
        loop {
            let began = Instant::now();
            let mut locking = pin!(self.node.lock(&name));
            let lock = loop {
                if let Ok(lock) = timeout(RETRY_PAUSE, &mut locking).await {
                    break lock;
                }
                // Another node has the lock. This node's failures are out of date once that one saves.
                if began.elapsed() >= TAKEOVER_TIME || self.seems_saved() {
                    self.forget_failures();
                    failures = 0;
                }
            };
            // A cluster that refuses the lock, as with full disks, still gets its segments.
            self.write_while_held(log, lock.ok(), timeline, &mut failures).await;
            self.context.status.lock().head = None;
            if *self.context.phase.borrow() != WriterPhase::Running {
                return;
            }
            let pause = RELEASE_PAUSE * 2_u32.pow(failures.saturating_sub(FAILURES_MAX).min(10));
            sleep(pause.min(self.context.interval).max(RELEASE_PAUSE)).await;
        }
    }

    /// Does one round at least. `failures` counts the failed rounds since the last good one, over all turns.
    async fn write_while_held(
        &self,
        log: &LogBackup,
        mut lock: Option<Lock>,
        timeline: u64,
        failures: &mut u32,
    ) {
        let (mut head, mut phase) = (None, self.context.phase.subscribe());
        loop {
            let (began, is_last) = (Instant::now(), *phase.borrow() != WriterPhase::Running);
            self.context.status.lock().pending_since.get_or_insert(began);
            let mut round = pin!(self.round(log, &mut head, timeline));
            let outcome = match timeout(ROUND_TIME_MAX, &mut round).await {
                Ok(outcome) => outcome,
                Err(_) => {
                    drop(lock.take());
                    round.await
                }
            };
            let next = if let Err(error) = outcome {
                self.note_failure(&error);
                *failures += 1;
                Instant::now() + RETRY_PAUSE
            } else {
                let mut status = self.context.status.lock();
                status.pending_since = None;
                status.failure = None;
                *failures = 0;
                began + self.context.interval
            };
            if is_last || *failures >= FAILURES_MAX {
                return;
            }
            let _is_due = timeout_at(next, phase.wait_for(|it| *it != WriterPhase::Running)).await.is_err();
            if !lock.as_ref().is_some_and(|it| it.is_held()) {
                return;
            }
        }
    }

    /// Stores what was written since `head`, which it reads from the place first if it is `None`.
    async fn round(
        &self,
        log: &LogBackup,
        head: &mut Option<ChainHead>,
        timeline: u64,
    ) -> Result<(), BackupError> {
        let head = match head {
            Some(head) => head,
            None => head.insert(self.read_head(timeline).await?),
        };
        if let Some(marks) = &head.marks {
            let cut = log.cut(marks).await?;
            match cut {
                LogCut::Unchanged => return Ok(()),
                LogCut::Segment(segment) => return self.store(log, segment, head).await,
                LogCut::NeedsBase(cause) => head.hole = Some(cause),
            }
            head.marks = None;
        }
        self.context.status.lock().is_beginning = true;
        self.store(log, log.begin().await?, head).await
    }

    async fn read_head(&self, timeline: u64) -> Result<ChainHead, BackupError> {
        let place = &*self.context.place;
        let index = read_chains(place).await.map_err(BackupError::of)?;
        let Some(id) = index.head(timeline) else {
            return Ok(ChainHead {
                id: SegmentId { timeline, number: 0, time_ms: 0 },
                marks: None,
                hole: None,
            });
        };
        let mut head = ChainHead { id, marks: None, hole: None };
        // It is pruned if the cluster has been idle since its oldest base. A new chain begins then.
        if let Some(path) = index.segment(id).map(SegmentName::path) {
            let beginning = place.get(&path, HEADER_BYTES_MAX).await.map_err(BackupError::of)?;
            match SegmentReader::open(beginning.as_slice(), Path::new(&path)) {
                Ok(segment) => head.marks = Some(segment.header().marks.clone()),
                Err(fault) => head.hole = Some(fault.to_string()),
            }
        }
        let mut status = self.context.status.lock();
        status.chains += 1;
        status.head = Some(id);
        status.note_base(&index, id);
        Ok(head)
    }

    /// Stores the segment after `head`. It begins a chain if `head` has no marks.
    async fn store(
        &self,
        log: &LogBackup,
        segment: BackupSegment,
        head: &mut ChainHead,
    ) -> Result<(), BackupError> {
        let id = SegmentId { number: head.id.number.saturating_add(1), time_ms: self.now_ms(), ..head.id };
        let parent_ms = if head.marks.is_some() { head.id.time_ms } else { 0 };
        let delay = self.context.status.lock().segment_delay(self.node.env().clock.wall());
        let is_late = parent_ms != 0 && delay > delay_max(self.context.interval);
        let name = SegmentName { id, parent_ms, is_late };
        let marks = segment.header().marks.clone();
        let pieces = stream::try_unfold(segment, |mut segment| async move {
            let piece = segment.next().await.map_err(io::Error::other)?;
            Ok::<_, io::Error>(piece.map(|piece| (piece, segment)))
        });
        self.context.place.put(&name.path(), pieces.boxed()).await.map_err(BackupError::of)?;
        {
            let mut status = self.context.status.lock();
            status.head = Some(id);
            status.is_beginning = false;
            if head.marks.is_none() {
                status.chains += 1;
                status.baseless_since = status.baseless_since.or(status.pending_since);
            }
        }
        if let Some(cause) = head.hole.take() {
            self.note_hole(cause);
        }
        head.id = id;
        log.confirm(head.marks.insert(marks)).await;
        Ok(())
    }

    fn note_hole(&self, cause: String) {
        tracing::warn!(node = %self.node.name(), %cause, "the continuous backup has a hole, and needs a new base");
        self.context.holes.inc();
        self.context.status.lock().last_hole = Some(cause);
    }

    fn note_failure(&self, error: &BackupError) {
        let cause = error.to_string();
        if self.context.status.lock().failure.replace(cause.clone()).is_none() {
            tracing::warn!(node = %self.node.name(), %cause, "the continuous backup failed, and tries again");
        }
    }

    /// Whether this node's replicas have no old unsaved write. That says nothing after an attempt to begin a chain, which moves the pins.
    fn seems_saved(&self) -> bool {
        let status = self.context.status.lock();
        !status.is_beginning && status.local_age(self.node.env().clock.wall()) <= self.context.interval * 2
    }

    fn forget_failures(&self) {
        let mut status = self.context.status.lock();
        status.is_beginning = false;
        status.pending_since = None;
        status.baseless_since = None;
        status.failure = None;
    }

    /// Never 0, which stands for no segment.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.node.env().clock.wall().as_millis()).unwrap_or(u64::MAX).max(1)
    }
}
