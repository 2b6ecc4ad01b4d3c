//! The task that stores a segment in each interval, while its node has the lock of the place. It does the I/O for [`WriterState`].
//!
//! The lock only saves work. Two writers store two children of one segment, and each of them is a point.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use synod_actors::env::Clock;
use synod_cluster::kv::{Call, Consistency, Put};
use synod_cluster::locks::Lock;
use synod_cluster::members::Cluster;
use synod_cluster::node::{BackupError, Node};
use synod_storage::SegmentReader;
use synod_telemetry::Counter;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::monitor::PlaceMonitor;
use super::names::{SegmentId, SegmentName, timeline_of};
use super::place::{HEADER_BYTES_MAX, RootListing};
use super::review::{PlaceEnd, find_end, review};
use super::truncated_files::WholeFiles;
use super::writer_state::{WriterEvent, WriterNotice, WriterRole, WriterState, WrittenChain};
use crate::backup::log_backup::{LogBackup, LogBackupOptions, log_backup};
use crate::backup::segment_source::{BackupSegment, LogCut};

/// The rows with the name of each node's place.
const PLACE_KEYS: &str = "synod/names/cluster/backup-places/";
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// After so many failed rounds, another node gets the lock. It may reach the hosts and the place that this one does not.
const FAILURES_MAX: u32 = 3;
/// The time that other nodes then get to take the lock. It doubles up to the interval, because each failed round may pause writes.
const RELEASE_PAUSE: Duration = Duration::from_secs(5);
/// A node that hangs in a round releases the lock after this time.
const ROUND_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriterPhase {
    Running,
    /// The node shuts down, and waits for one more round.
    Stopping,
    Ended,
}

/// What the task shares with the node's service.
pub(super) struct WriterContext {
    pub(super) monitor: Arc<PlaceMonitor>,
    pub(super) interval: Duration,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) state: Mutex<WriterState>,
    pub(super) whole_files: WholeFiles,
    /// `None` until the place has a name, and after the end.
    pub(super) log: Mutex<Option<Arc<LogBackup>>>,
    pub(super) phase: watch::Sender<WriterPhase>,
    pub(super) holes: Counter,
}

pub(super) struct SegmentWriter<'a> {
    node: &'a Node,
    context: &'a WriterContext,
    cluster: Cluster,
    identity: String,
    timeline: u64,
    /// The name of the place in its last listing. It changes if the place is emptied or replaced.
    place_name: watch::Sender<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RoundKind {
    /// It takes a segment, if something was written or a part has become uncovered.
    Usual,
    /// The same without a search for uncovered parts, which may take longer than a shutdown.
    Last,
    /// It takes no segment, because the interval has not passed.
    Review,
}

impl WriterContext {
    /// The age of the oldest write in this node's replicas that the place lacks. Zero only if there is none.
    pub(super) fn local_age(&self) -> Duration {
        let log = self.log.lock().clone();
        let Some(since_ms) = log.and_then(|it| it.unsaved_since_ms()) else { return Duration::ZERO };
        self.clock.wall().saturating_sub(Duration::from_millis(since_ms)).max(Duration::from_millis(1))
    }

    /// Never 0, which stands for no segment.
    pub(super) fn now_ms(&self) -> u64 {
        u64::try_from(self.clock.wall().as_millis()).unwrap_or(u64::MAX).max(1)
    }
}

impl<'a> SegmentWriter<'a> {
    /// Waits for the identity. A node without one is not ready, and reports that itself.
    pub(super) async fn start(node: &'a Node, context: &'a WriterContext) -> Self {
        loop {
            if let Ok(cluster) = node.cluster()
                && let Some(identity) = cluster.identity()
                && let Some(timeline) = timeline_of(&identity)
            {
                let place_name = watch::Sender::new(String::new());
                return Self { node, context, cluster, identity, timeline, place_name };
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Ends after the last round of a node that shuts down.
    pub(super) async fn run(&self, options: LogBackupOptions) {
        self.find_first_name().await;
        let mut names = self.place_name.subscribe();
        loop {
            let name = names.borrow_and_update().clone();
            let log = Arc::new(log_backup(self.node, &name, options.clone()));
            *self.context.log.lock() = Some(log.clone());
            self.apply(WriterEvent::Named);
            tokio::select! {
                biased;
                _ = names.changed() => {}
                () = self.write_in_turn(&log, &name) => return,
                () = self.keep_inspecting(&name) => return,
            }
        }
    }

    /// A node that starts while the place is down takes the name from its row, so that the logs stay pinned.
    async fn find_first_name(&self) {
        while let Err(error) = self.inspect().await {
            self.apply(WriterEvent::Failed(error.to_string()));
            if let Some(name) = self.recorded_name().await.filter(|it| it.starts_with(&self.identity)) {
                self.place_name.send_replace(name);
                return;
            }
            sleep(RELEASE_PAUSE).await;
        }
    }

    /// Stores `name` in this node's row, and lists the place while no review does. Never ends.
    async fn keep_inspecting(&self, name: &str) {
        while self.recorded_name().await.is_none_or(|it| it != name) {
            let put = Put::new(self.place_key(), name.to_owned());
            if self.cluster.map().put(put, Call::default()).await.is_ok() {
                break;
            }
            sleep(RELEASE_PAUSE).await;
        }
        loop {
            self.context.monitor.until_due().await;
            let _is_reported = self.inspect().await.is_err();
        }
    }

    /// Lists the top level of the place. If the place has another name now, [`run`](Self::run) cancels the caller.
    async fn inspect(&self) -> io::Result<RootListing<'a>> {
        let root = self.context.monitor.inspect(self.node).await?;
        let proposal = format!("{:013}.{}", self.context.now_ms(), self.node.name());
        let name = root.identify(&self.identity, &proposal).await?;
        if *self.place_name.borrow() != name {
            self.place_name.send_replace(name);
        }
        Ok(root)
    }

    async fn recorded_name(&self) -> Option<String> {
        let row = self.cluster.map().get(&self.place_key(), Consistency::Linearizable).await.ok()?.value?;
        String::from_utf8(row.value.to_vec()).ok()
    }

    fn place_key(&self) -> String {
        format!("{PLACE_KEYS}{}", self.node.name())
    }

    /// Ends after the last round of a node that shuts down.
    async fn write_in_turn(&self, log: &LogBackup, name: &str) {
        let name = format!("synod/backup/segments/{name}");
        loop {
            let began = Instant::now();
            let mut locking = pin!(self.node.lock(&name));
            let lock = loop {
                if let Ok(lock) = timeout(RETRY_PAUSE, &mut locking).await {
                    break lock;
                }
                self.apply(WriterEvent::Waited {
                    waited: began.elapsed(),
                    local_age: self.context.local_age(),
                });
            };
            // A cluster that refuses the lock, as with full disks, still gets its segments.
            self.apply(WriterEvent::TurnBegan);
            self.write_while_held(log, lock.ok()).await;
            self.apply(WriterEvent::TurnEnded);
            if *self.context.phase.borrow() != WriterPhase::Running {
                return;
            }
            let failures = self.context.state.lock().failures();
            let pause = RELEASE_PAUSE * 2_u32.pow(failures.saturating_sub(FAILURES_MAX).min(10));
            sleep(pause.min(self.context.interval).max(RELEASE_PAUSE)).await;
        }
    }

    /// Does one round at least.
    async fn write_while_held(&self, log: &LogBackup, mut lock: Option<Lock>) {
        let (mut phase, mut next_cut) = (self.context.phase.subscribe(), Instant::now());
        loop {
            let (began, present_phase) = (Instant::now(), *phase.borrow());
            let kind = match present_phase {
                WriterPhase::Stopping | WriterPhase::Ended => RoundKind::Last,
                WriterPhase::Running if began < next_cut => RoundKind::Review,
                WriterPhase::Running => {
                    next_cut = began + self.context.interval;
                    RoundKind::Usual
                }
            };
            self.apply(WriterEvent::RoundBegan);
            let mut round = pin!(self.round(log, kind));
            let outcome = match timeout(ROUND_TIME_MAX, &mut round).await {
                Ok(outcome) => outcome,
                Err(_) => {
                    drop(lock.take());
                    round.await
                }
            };
            self.apply(
                outcome
                    .map_or_else(|it| WriterEvent::Failed(it.to_string()), |()| WriterEvent::RoundSucceeded),
            );
            let wake = {
                let state = self.context.state.lock();
                if kind == RoundKind::Last || state.failures() >= FAILURES_MAX {
                    return;
                }
                if state.is_pending() {
                    next_cut = Instant::now() + RETRY_PAUSE;
                }
                state.next_review().filter(|_| !state.is_pending()).map_or(next_cut, |it| it.min(next_cut))
            };
            let _is_due = timeout_at(wake, phase.wait_for(|it| *it != WriterPhase::Running)).await.is_err();
            if !lock.as_ref().is_some_and(|it| it.is_held()) {
                return;
            }
        }
    }

    async fn round(&self, log: &LogBackup, kind: RoundKind) -> Result<(), BackupError> {
        if matches!(self.context.state.lock().role(), WriterRole::Reading) {
            self.read_end().await.map_err(BackupError::io)?;
        }
        let has_stored = kind != RoundKind::Review && self.store_next(log, kind).await?;
        let plan = {
            let state = self.context.state.lock();
            let is_due = state.next_review().is_none_or(|it| it <= Instant::now());
            state.chain().filter(|_| is_due).map(WrittenChain::review_plan)
        };
        if let Some(plan) = plan {
            let root = self.inspect().await.map_err(BackupError::io)?;
            let found = review(&root, &self.context.whole_files, plan).await.map_err(BackupError::io)?;
            self.apply(WriterEvent::Reviewed(found));
        }
        // The pins move only now, so that the entries of a segment that the place has lost can be saved again.
        let saved = self.context.state.lock().chain().filter(|_| has_stored).map(|it| it.marks.clone());
        if let Some(saved) = saved {
            log.confirm(&saved).await;
        }
        Ok(())
    }

    /// Reads the last segment of the place, which the next one has to continue.
    async fn read_end(&self) -> io::Result<()> {
        let place = self.inspect().await?.place;
        let event = match find_end(place, self.timeline).await? {
            Some(PlaceEnd { head, path: Some(path), first }) => {
                let beginning = place.get(&path, HEADER_BYTES_MAX).await?;
                match SegmentReader::open(beginning.as_slice(), Path::new(&path)) {
                    Ok(segment) => {
                        WriterEvent::Read { head, header: Box::new(segment.header().clone()), first }
                    }
                    Err(fault) => WriterEvent::ChainEnded { last: head, hole: Some(fault.to_string()) },
                }
            }
            // It is pruned if the cluster has been idle since its oldest base.
            Some(PlaceEnd { head, .. }) => WriterEvent::ChainEnded { last: head, hole: None },
            None => {
                let last = SegmentId { timeline: self.timeline, number: 0, time_ms: 0 };
                WriterEvent::ChainEnded { last, hole: None }
            }
        };
        self.apply(event);
        Ok(())
    }

    /// Stores what was written since the last segment, or begins a chain. Says whether it has stored a segment.
    async fn store_next(&self, log: &LogBackup, kind: RoundKind) -> Result<bool, BackupError> {
        let chain =
            self.context.state.lock().chain().map(|it| (it.head, it.marks.clone(), it.uncovered.clone()));
        if let Some((head, marks, uncovered)) = chain {
            let mut cut = log.cut(&marks).await?;
            if matches!(cut, LogCut::Unchanged) && kind == RoundKind::Usual {
                cut = log.cut_for_uncovered(&marks, &uncovered).await?;
            }
            match cut {
                LogCut::Unchanged => return Ok(false),
                LogCut::Segment(segment) => {
                    return self.store(segment, head, head.time_ms).await.map(|()| true);
                }
                LogCut::NeedsBase(cause) => {
                    self.apply(WriterEvent::ChainEnded { last: head, hole: Some(cause) })
                }
            }
        }
        let last = match self.context.state.lock().role() {
            WriterRole::Beginning { last, .. } => *last,
            WriterRole::Naming | WriterRole::Waiting | WriterRole::Reading | WriterRole::Writing(_) => {
                return Ok(false);
            }
        };
        self.store(log.begin().await?, last, 0).await.map(|()| true)
    }

    /// Stores the segment after `last`. `parent_ms` is 0 if it begins a chain.
    async fn store(
        &self,
        segment: BackupSegment,
        last: SegmentId,
        parent_ms: u64,
    ) -> Result<(), BackupError> {
        let id = SegmentId { number: last.number.saturating_add(1), time_ms: self.context.now_ms(), ..last };
        let local_age = self.context.local_age();
        let is_late = {
            let state = self.context.state.lock();
            parent_ms != 0 && state.segment_delay(local_age, Instant::now()) > state.delay_max()
        };
        let path = SegmentName { id, parent_ms, is_late }.path();
        let header = Box::new(segment.header().clone());
        let pieces = stream::try_unfold(segment, |mut segment| async move {
            let piece = segment.next().await.map_err(io::Error::other)?;
            Ok::<_, io::Error>(piece.map(|piece| (piece, segment)))
        });
        let mut size = 0;
        let pieces = pieces.inspect_ok(|piece| size += piece.len() as u64);
        self.context.monitor.place.put(&path, pieces.boxed()).await.map_err(BackupError::io)?;
        self.context.whole_files.insert(path, size);
        self.apply(WriterEvent::Stored(id, header));
        Ok(())
    }

    fn apply(&self, event: WriterEvent) {
        let notice = self.context.state.lock().apply(event, Instant::now());
        let node = self.node.name();
        match notice {
            Some(WriterNotice::Hole(cause)) => {
                tracing::warn!(%node, %cause, "the continuous backup has a hole, and needs a new base");
                self.context.holes.inc();
            }
            Some(WriterNotice::Failure(cause)) => {
                tracing::warn!(%node, %cause, "the continuous backup failed, and tries again");
            }
            None => {}
        }
    }
}
