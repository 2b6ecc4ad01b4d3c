//! The service of a continuous backup on one node: it runs the writer, reports on it, and links full backups to the segments.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{BoxFuture, pending, ready};
use parking_lot::Mutex;
use serde_json::Value;
use synod_cluster::node::{Node, Problem, Service};
use synod_macros::boxed;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::monitor::PlaceMonitor;
use super::names::{BaseMarker, SegmentId, timeline_of};
use super::place::{BackupPlace, RootListing, no_pieces};
use super::review::{ChainReview, ReviewPlan, find_end, review};
use super::truncated_files::WholeFiles;
use super::writer::{SegmentWriter, WriterContext, WriterPhase};
use super::writer_state::{WriterEvent, WriterState, WrittenChain};
use crate::backup::log_backup::LogBackupOptions;

/// How long a shutdown waits for the last segment.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Writes the segments of one place, in turn with the other nodes that share it.
///
/// The caller takes the bases: [`begin_base`](Self::begin_base), a full backup, [`mark_base`](Self::mark_base), and only then the
/// backup gets its name.
pub struct ContinuousBackup {
    context: WriterContext,
}

/// The last segment that was stored before a full backup began.
#[derive(Clone, Copy, Debug)]
pub struct BaseStart(SegmentId);

impl ContinuousBackup {
    /// Adds the service and a [`PlaceMonitor`] to the node. The caller spawns [`run`](Self::run).
    #[must_use]
    pub fn add_to(node: &Node, place: Arc<dyn BackupPlace>, interval: Duration) -> Arc<Self> {
        let metrics = node.metrics();
        let help = "Times that the continuous backup could not continue its segments, and needed a new base";
        let holes = metrics.counter("synod_backup_holes", help);
        let monitor = PlaceMonitor::add_to(node, place, interval);
        let context = WriterContext {
            state: Mutex::new(WriterState::new(interval, monitor.poll_interval, Instant::now())),
            whole_files: WholeFiles::default(),
            monitor,
            interval,
            clock: node.env().clock.clone(),
            log: Mutex::default(),
            phase: watch::Sender::new(WriterPhase::Running),
            holes,
        };
        let service = Arc::new(Self { context });
        service.add_gauges(node);
        node.add_service(service.clone());
        service
    }

    /// Writes segments until the node ends. They leave out the parts in `skip`.
    #[boxed(local)]
    pub async fn run(&self, node: Node, skip: BTreeSet<String>) {
        let mut options = LogBackupOptions { skip, ..LogBackupOptions::default() };
        options.purge_wait = options.purge_wait.max(self.context.interval * 3);
        let write = async { SegmentWriter::start(&node, &self.context).await.run(options).await };
        let mut phase = self.context.phase.subscribe();
        let needs_peers = &node.system().core.shutdown.backup_needs_peers;
        // Nodes that stop at the same time have to keep their shards until the last segment is stored.
        let keep_peers = async {
            node.stopping().await;
            needs_peers.store(self.context.state.lock().has_turn(), Ordering::Relaxed);
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = keep_peers => {}
            _ = phase.wait_for(|it| *it == WriterPhase::Ended) => {}
            () = write => {}
        }
        needs_peers.store(false, Ordering::Relaxed);
        *self.context.log.lock() = None;
        self.end();
    }

    /// Whether this node writes segments that have no base, so that a full backup is due at once.
    #[must_use]
    pub fn wants_base(&self) -> bool {
        self.context.state.lock().wants_base()
    }

    /// Call it before a full backup begins. It also updates [`wants_base`](Self::wants_base). `None` if the place has no segment.
    ///
    /// # Errors
    /// The place cannot be listed.
    #[boxed]
    pub async fn begin_base(&self, identity: &str) -> io::Result<Option<BaseStart>> {
        let Some(timeline) = timeline_of(identity) else { return Ok(None) };
        let place = &*self.context.monitor.place;
        let plan = self.context.state.lock().chain().map(WrittenChain::review_plan);
        if let Some(plan) = plan {
            let (head, root) = (plan.head, RootListing::read(place).await?);
            let found =
                review(&root, &self.context.whole_files, ReviewPlan { trusted_base: None, ..plan }).await?;
            // The writer may be storing a segment just now, so its own reviews handle the other results.
            if matches!(found, ChainReview::Based(..)) {
                self.context.state.lock().apply(WriterEvent::Reviewed(found), Instant::now());
            }
            let present = self.context.state.lock().chain().map(|it| it.head);
            return Ok(Some(BaseStart(present.unwrap_or(head))));
        }
        Ok(find_end(place, timeline).await?.map(|it| BaseStart(it.head)))
    }

    /// Call it after the last piece of the full backup `name` was read.
    ///
    /// # Errors
    /// The marker was not stored, so the backup is no base.
    #[boxed]
    pub async fn mark_base(&self, start: BaseStart, name: &str) -> io::Result<()> {
        let marker = BaseMarker { after: start.0, ended_ms: self.context.now_ms(), base: name.to_owned() };
        self.context.monitor.place.put(&marker.path(), no_pieces()).await
    }

    fn add_gauges(self: &Arc<Self>, node: &Node) {
        let metrics = node.metrics();
        let help = "Time between two segments of the continuous backup";
        let interval = metrics.gauge("synod_backup_log_interval_seconds", help);
        interval.set(self.context.interval.as_secs().cast_signed());
        let help = "Age of the oldest write that the continuous backup of this node lacks; 0 if it has all";
        let age = metrics.gauge("synod_backup_unsaved_age_seconds", help);
        let service = Arc::downgrade(self);
        metrics.source(move || {
            if let Some(service) = service.upgrade() {
                let local_age = service.context.local_age();
                let unsaved = service.context.state.lock().unsaved_age(local_age, Instant::now());
                age.set(unsaved.as_secs().cast_signed());
            }
            Box::pin(ready(()))
        });
    }
}

impl Service for ContinuousBackup {
    /// Stores a last segment, because the whole cluster may be stopping.
    fn deliver_accepted(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut phase = self.context.phase.subscribe();
            let is_writer = self.context.state.lock().has_turn();
            if is_writer && *phase.borrow() == WriterPhase::Running {
                self.context.phase.send_replace(WriterPhase::Stopping);
                let _is_late =
                    timeout(STOP_TIMEOUT, phase.wait_for(|it| *it == WriterPhase::Ended)).await.is_err();
            }
            self.end();
        })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let local_age = self.context.local_age();
        let problem = self.context.state.lock().problem(local_age, Instant::now());
        Box::pin(ready(Vec::from_iter(problem)))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let local_age = self.context.local_age();
        let report = self.context.state.lock().report(local_age, Instant::now());
        Box::pin(ready(Some(("continuous_backup", report))))
    }

    fn end(&self) {
        self.context.phase.send_replace(WriterPhase::Ended);
    }
}
