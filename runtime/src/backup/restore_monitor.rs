//! Follows a restore on a node whose directory has parts of a backup: reports those that wait, and deletes those that are in use.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::retry::Backoff;
use synod_cluster::backup_parts::pending::{finish, pending_parts, read_pending_row};
use synod_cluster::backup_parts::restored_part::RESTORE_AGAIN;
use synod_cluster::kv::Kv;
use synod_cluster::node::{Node, Problem, Service};
use synod_storage::Store;
use tokio::time::{Instant, sleep};

const BACKOFF: Backoff = Backoff::between(Duration::from_millis(100), Duration::from_secs(1));
/// How long services may take to start before their parts are reported.
const GRACE: Duration = Duration::from_secs(10);

/// The state of the restore, in words, while it is not complete.
#[derive(Default)]
pub(crate) struct RestoreMonitor(Mutex<Option<String>>);

impl Service for RestoreMonitor {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(self.0.lock().iter().map(|text| Problem::new("restore", text)).collect()))
    }
}

impl RestoreMonitor {
    /// Does nothing on a node without parts.
    pub(crate) fn start(node: &Node) {
        let Some(store) = node.drivers().map(|it| it.store().clone()).filter(|it| !it.restored().is_empty())
        else {
            return;
        };
        let monitor = Arc::<Self>::default();
        node.add_service(monitor.clone());
        node.system().core.run(0, monitor.run(node.system().clone(), store));
    }

    async fn run(self: Arc<Self>, system: ActorSystem, store: Store) {
        let (mut pauses, begun) = (system.pauses(BACKOFF), Instant::now());
        while !store.restored().is_empty() {
            sleep(pauses.take()).await;
            let Some(node) = Node::around(&system) else { return };
            let Ok(cluster) = node.cluster() else { continue };
            if let Some(problem) = step(&node, cluster.map(), &store).await {
                *self.0.lock() = problem.filter(|_| begun.elapsed() >= GRACE);
            }
        }
        *self.0.lock() = None;
        tracing::info!(node = %system.name(), "all parts of the backup are restored");
    }
}

/// Gives the problem, if there is one. `None` if the map or the disk did not answer.
async fn step(node: &Node, map: &Kv, store: &Store) -> Option<Option<String>> {
    let header = match store.with_restored(|parts| parts.header()).await? {
        Ok(header) => header?,
        Err(fault) => return Some(Some(fault.to_string())),
    };
    if !read_pending_row(map, "").await.ok()?.is_some_and(|row| row.is_of(&header)) {
        let text = "this node was restored from another backup or with other options than the voters";
        return Some(Some(format!("{text}: {RESTORE_AGAIN}")));
    }
    let mut waiting = Vec::new();
    for part in pending_parts(map).await.ok()?.into_keys() {
        let mut has_started = false;
        for service in node.services() {
            has_started = has_started || service.has_restored(&part).await;
        }
        if has_started { finish(map, &part).await.ok()? } else { waiting.push(part) }
    }
    let problem = (!waiting.is_empty()).then(|| {
        format!(
            "the restored data of {} is not in use yet: start the nodes that run it, on restored directories. \
             If they already run unrestored, {RESTORE_AGAIN}",
            waiting.join(", ")
        )
    });
    store.with_restored(move |parts| parts.retain(waiting.iter().map(String::as_str))).await?.ok()?;
    Some(problem)
}
