//! The limits that a node has used, with their part in its status and its shutdown.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_actors::boxed_join::join_all;
use tokio::time::{sleep, timeout};

use crate::limits::client::LimitClient;
use crate::limits::error::LimitError;
use crate::limits::gate::{GateCandidate, gate_name};
use crate::limits::limit::Limit;
use crate::limits::waiter::{LongWaits, WaitNotice};
use crate::node::{Node, Problem, ProblemKind, Service};

/// How often a node that stops checks whether the gate has its last report.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum time for that report. Without it, its permits count as after a crash.
const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct UsedLimits(Mutex<BTreeMap<&'static str, UsedLimit>>);

#[derive(Clone)]
struct UsedLimit {
    client: Arc<LimitClient>,
    candidate: Arc<GateCandidate>,
}

impl UsedLimits {
    /// The node's client of a limit, started at the first call.
    pub(super) fn client(node: &Node, limit: Limit) -> Result<Arc<LimitClient>, LimitError> {
        let limits = node.service::<Self>().unwrap_or_else(|| {
            // If two threads add one, both find the first.
            node.add_service(Arc::<Self>::default());
            node.service().expect("it was added")
        });
        let mut by_name = limits.0.lock();
        if let Some(UsedLimit { client, .. }) = by_name.get(limit.name) {
            return (client.limit == limit).then(|| client.clone()).ok_or(LimitError::Conflict(limit.name));
        }
        let cluster = node.cluster().map_err(|_| LimitError::NoCluster(limit.name))?;
        Node::around(node.system()).ok_or(LimitError::Stopped)?;
        let candidate = GateCandidate::start(node, limit).map_err(|_| LimitError::Conflict(limit.name))?;
        let client = Arc::new(LimitClient::new(node, limit));
        cluster.spawn_task(client.clone().report_to(node.named(&gate_name(limit))));
        by_name.insert(limit.name, UsedLimit { client: client.clone(), candidate });
        Ok(client)
    }

    fn all(&self) -> Vec<UsedLimit> {
        self.0.lock().values().cloned().collect()
    }
}

impl Service for UsedLimits {
    fn deliver_accepted(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(join_all(self.all().into_iter().map(UsedLimit::close)).await) })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |used: &UsedLimit| {
            let text =
                format!("{}: check the service, or raise the limit", used.long_wait(WaitNotice::Problem)?);
            Some(Problem::new("limits", text).of_kind(ProblemKind::FailingSteps))
        };
        Box::pin(ready(self.all().iter().filter_map(problem).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let all = self.all();
        let notes: Vec<_> = all.iter().filter_map(|used| used.long_wait(WaitNotice::Note)).collect();
        let calls: BTreeMap<_, _> = all.iter().map(|used| (used.client.limit.name, used.counts())).collect();
        Box::pin(ready(Some(("limits", json!({ "calls": calls, "notes": notes })))))
    }

    fn end(&self) {
        self.all().iter().for_each(|used| used.client.end());
    }
}

impl UsedLimit {
    /// Tells the gate which calls have not ended, and gives the gate up.
    async fn close(self) {
        let holder = &self.client.holder;
        self.client.change(|holder, _| holder.close());
        let reported = async {
            while !holder.lock().is_reported() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _late = timeout(LAST_REPORT_TIMEOUT, reported).await;
        self.candidate.resign().await;
    }

    fn long_wait(&self, notice: WaitNotice) -> Option<String> {
        let mut waits = LongWaits::default();
        let holder = self.client.holder.lock();
        holder.waiters().filter_map(|mut waiters| waiters.next()).for_each(|first| waits.add(first, notice));
        Some(format!("{} for the limit {}", waits.subject()?, self.client.limit.name))
    }

    fn counts(&self) -> Value {
        let holder = self.client.holder.lock();
        let waiting: usize = holder.waiters().map(|waiters| waiters.len()).sum();
        json!({ "running": holder.running(), "waiting": waiting })
    }
}
