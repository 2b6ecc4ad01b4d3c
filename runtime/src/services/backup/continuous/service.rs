//! The service of a continuous backup on one node: it runs the writer, reports on it, and links full backups to the segments.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{BoxFuture, pending, ready};
use parking_lot::Mutex;
use serde_json::Value;
use synod_macros::boxed;
use tokio::sync::watch;
use tokio::time::timeout;

use super::names::{BaseMarker, SegmentId, timeline_of};
use super::place::{BackupPlace, no_pieces};
use super::writer::{SegmentWriter, WriterContext, WriterPhase};
use crate::env::Clock;
use crate::node::{Node, Problem, Service};
use crate::services::backup::log_backup::LogBackupOptions;

/// How long a shutdown waits for the last segment.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Writes the segments of one place, in turn with the other nodes that share it.
///
/// The caller takes the bases: [`begin_base`](Self::begin_base), a full backup, [`mark_base`](Self::mark_base), and only then the
/// backup gets its name.
pub struct ContinuousBackup {
    context: Arc<WriterContext>,
    /// An age is computed on request, so it also grows while the task hangs.
    clock: Arc<dyn Clock>,
}

/// The last segment that was stored before a full backup began.
#[derive(Clone, Copy, Debug)]
pub struct BaseStart(SegmentId);

impl ContinuousBackup {
    /// Adds the service to the node. The caller spawns [`run`](Self::run).
    #[must_use]
    pub fn add_to(node: &Node, place: Arc<dyn BackupPlace>, interval: Duration) -> Arc<Self> {
        let metrics = node.metrics();
        let help = "Times that the continuous backup could not continue its segments, and needed a new base";
        let holes = metrics.counter("synod_backup_holes", help);
        let phase = watch::Sender::new(WriterPhase::Running);
        let context = Arc::new(WriterContext { place, interval, status: Mutex::default(), phase, holes });
        let service = Arc::new(Self { context, clock: node.env().clock.clone() });
        service.add_gauges(node);
        node.add_service(service.clone());
        service
    }

    /// Writes segments until the node ends. They leave out the parts in `skip`.
    #[boxed(local)]
    pub async fn run(&self, node: Node, skip: BTreeSet<String>) {
        let mut options = LogBackupOptions { skip, ..LogBackupOptions::default() };
        options.purge_wait = options.purge_wait.max(self.context.interval * 3);
        let writer = SegmentWriter { node, options, context: self.context.clone() };
        let mut phase = self.context.phase.subscribe();
        let needs_peers = &writer.node.system().core.shutdown.backup_needs_peers;
        // Nodes that stop at the same time have to keep their shards until the last segment is stored.
        let keep_peers = async {
            writer.node.stopping().await;
            needs_peers.store(self.context.status.lock().head.is_some(), Ordering::Relaxed);
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = keep_peers => {}
            _ = phase.wait_for(|it| *it == WriterPhase::Ended) => {}
            () = writer.run() => {}
        }
        needs_peers.store(false, Ordering::Relaxed);
        self.context.status.lock().log = None;
        self.end();
    }

    /// Whether this node writes segments that have no base, so that a full backup is due at once.
    #[must_use]
    pub fn wants_base(&self) -> bool {
        let status = self.context.status.lock();
        status.head.is_some() && status.baseless_since.is_some()
    }

    /// Call it before a full backup begins. It also updates [`wants_base`](Self::wants_base). `None` if the place has no segment.
    ///
    /// # Errors
    /// The place cannot be listed.
    #[boxed]
    pub async fn begin_base(&self, identity: &str) -> io::Result<Option<BaseStart>> {
        let Some(timeline) = timeline_of(identity) else { return Ok(None) };
        Ok(self.context.review(timeline).await?.map(BaseStart))
    }

    /// Call it after the last piece of the full backup `name` was read.
    ///
    /// # Errors
    /// The marker was not stored, so the backup is no base.
    #[boxed]
    pub async fn mark_base(&self, start: BaseStart, name: &str) -> io::Result<()> {
        let ended_ms = u64::try_from(self.clock.wall().as_millis()).unwrap_or(u64::MAX);
        let marker = BaseMarker { after: start.0, ended_ms, base: name.to_owned() };
        self.context.place.put(&marker.path(), no_pieces()).await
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
                let unsaved = service.context.status.lock().unsaved_age(service.clock.wall());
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
            let is_writer = self.context.status.lock().head.is_some();
            if is_writer && *phase.borrow() == WriterPhase::Running {
                self.context.phase.send_replace(WriterPhase::Stopping);
                let _is_late =
                    timeout(STOP_TIMEOUT, phase.wait_for(|it| *it == WriterPhase::Ended)).await.is_err();
            }
            self.end();
        })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = self.context.status.lock().problem(self.clock.wall(), self.context.interval);
        Box::pin(ready(Vec::from_iter(problem)))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let report = self.context.status.lock().report(self.clock.wall(), self.context.interval);
        Box::pin(ready(Some(("continuous_backup", report))))
    }

    fn end(&self) {
        self.context.phase.send_replace(WriterPhase::Ended);
    }
}
