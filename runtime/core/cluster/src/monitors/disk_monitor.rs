//! Probes the node's disk, also while it is idle. A node that cannot store is not ready, and hands over what it leads.
//!
//! The process goes on, because a restart does not repair a volume, and every node may have the same fault.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_protocols::repair::SlowCause;
use tokio::time::{sleep, timeout};

use crate::node::{Node, Problem, ProblemKind, Service};
use crate::replicated::Replicas;

const SERVICE: &str = "disk";
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// A probe's wait is counted in ticks, so a process that was suspended or starved does not blame its disk.
const TICK: Duration = Duration::from_secs(1);
const HUNG_TICKS: u32 = 10;

#[derive(Default)]
pub struct DiskMonitor {
    /// The result of the last probe.
    problem: Mutex<Option<Problem>>,
    is_log_full: AtomicBool,
    /// A file that is in use, and no longer in the node's directory.
    deleted: Mutex<Option<PathBuf>>,
}

impl Service for DiskMonitor {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(self.problem().map_or(Ok(()), Err)))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(Vec::from_iter(self.deleted.lock().as_deref().map(deleted))))
    }
}

impl DiskMonitor {
    /// Does nothing on a node without a directory.
    pub fn start(node: &Node, replicas: Arc<Replicas>) {
        let Some(drivers) = node.drivers() else { return };
        let monitor = Arc::new(Self::default());
        let told = monitor.clone();
        drivers.log().on_space(move |has_room| told.is_log_full.store(!has_room, Ordering::Relaxed));
        node.add_service(monitor.clone());
        node.system().core.run(0, async move {
            sleep(PROBE_INTERVAL).await;
            while monitor.probe(&replicas).await.is_some() {
                monitor.find_deleted(&replicas.system);
                // On an idle node, two slow probes would otherwise pass for ten slow seconds.
                let is_quick = sync_time(&replicas.system) <= SlowCause::Disk.floor();
                let is_well = is_quick && monitor.problem.lock().is_none();
                sleep(if is_well { PROBE_INTERVAL } else { TICK }).await;
            }
        });
    }

    /// Why the node cannot store.
    pub(crate) fn problem(&self) -> Option<Problem> {
        self.problem.lock().clone().or_else(|| self.is_log_full.load(Ordering::Relaxed).then(full))
    }

    /// `None` once the node or its log has ended.
    async fn probe(&self, replicas: &Replicas) -> Option<()> {
        let probe = Node::around(&replicas.system)?.drivers()?.probe_disk();
        let (mut probe, mut ticks) = (pin!(probe), 0);
        let result = loop {
            if let Ok(result) = timeout(TICK, &mut probe).await {
                break result?;
            }
            replicas.is_disk_slow.store(true, Ordering::Relaxed);
            ticks += 1;
            if ticks >= HUNG_TICKS {
                self.report(replicas, Some(broken(&format!("a sync has not ended for {HUNG_TICKS} s"))));
                replicas.evacuate().await;
            }
        };
        let problem = result.err().and_then(|error| match error.kind() {
            // The process has too many open files. The log goes on with those that it has.
            ErrorKind::ResourceBusy => None,
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Some(full()),
            kind => Some(broken(&format!("a write failed ({kind})"))),
        });
        replicas.is_disk_slow.store(problem.is_some(), Ordering::Relaxed);
        // Raft itself hands over when the log has no room.
        let is_broken = problem.as_ref().is_some_and(|problem| problem.kind == ProblemKind::DiskHung);
        self.report(replicas, problem);
        if is_broken {
            replicas.evacuate().await;
        }
        Some(())
    }

    /// The snapshots give the result of their search before this one.
    fn find_deleted(self: &Arc<Self>, system: &ActorSystem) -> Option<()> {
        let store = Node::around(system)?.drivers()?.store().clone();
        let (monitor, snapshot) = (self.clone(), store.snapshots().deleted().pop().map(|(_, path)| path));
        store.snapshots().find_deleted();
        store.log().find_deleted(move |segment| *monitor.deleted.lock() = segment.or(snapshot));
        Some(())
    }

    fn report(&self, replicas: &Replicas, problem: Option<Problem>) {
        let node = replicas.system.name();
        if std::mem::replace(&mut *self.problem.lock(), problem.clone()) != problem {
            match problem {
                Some(problem) => tracing::warn!(%node, %problem, "this node is not ready"),
                None => tracing::info!(%node, "the disk works again"),
            }
        }
    }
}

/// The recent time of the log's syncs. Zero on a node without a directory.
pub(crate) fn sync_time(system: &ActorSystem) -> Duration {
    Node::around(system).and_then(|node| Some(node.drivers()?.log().sync_time())).unwrap_or_default()
}

fn broken(cause: &str) -> Problem {
    let text =
        format!("this node's disk stores nothing, because {cause}: check its volume, or replace the node");
    Problem::new(SERVICE, text).of_kind(ProblemKind::DiskHung)
}

fn deleted(path: &Path) -> Problem {
    let text = format!(
        "{} was deleted while this node runs, and its next start needs that file: take a backup before you stop the node",
        path.display()
    );
    Problem::new(SERVICE, text)
}

fn full() -> Problem {
    Problem::new(SERVICE, "this node's disk is full: free space, or enlarge its volume")
        .of_kind(ProblemKind::DiskFull)
}
