//! The part of a host's workflows in the node's status and in its shutdown.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_cluster::limits::WaitNotice;
use synod_cluster::node::{Problem, ProblemKind, Service};
use synod_protocols::vec_map::VecMap;
use tokio::time::sleep;

use crate::model::workflow_steps::resources::KindResources;

/// How often a node that stops checks whether its calls have ended.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Reports on the workflows of one pool, and lets their calls end when the node stops.
pub(super) struct WorkflowService {
    pub(super) by_kind: VecMap<String, Arc<KindResources>>,
    /// For each shard, the token that its calls hold until their results are committed.
    pub(super) call_tokens: Mutex<VecMap<u32, Weak<()>>>,
    pub(super) is_stopping: AtomicBool,
}

impl WorkflowService {
    pub(super) fn has_running_calls(&self, shard: u32) -> bool {
        self.call_tokens.lock().get(&shard).is_some_and(is_held)
    }

    fn findings(&self, notice: WaitNotice) -> impl Iterator<Item = String> {
        self.by_kind.values().flat_map(move |resources| resources.findings(notice))
    }
}

impl Service for WorkflowService {
    /// Waits until the results of the running calls are committed, because the next host would repeat those calls.
    fn finish_calls(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if self.is_stopping.swap(true, Ordering::SeqCst) {
                return;
            }
            self.by_kind.values().for_each(|resources| resources.calls.stop());
            while self.call_tokens.lock().values().any(is_held) {
                sleep(POLL_INTERVAL).await;
            }
        })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |finding| {
            Problem::new("workflows", format!("{finding}: check what it calls"))
                .of_kind(ProblemKind::FailingSteps)
        };
        Box::pin(ready(self.findings(WaitNotice::Problem).map(problem).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let notes: Vec<_> = self.findings(WaitNotice::Note).collect();
        Box::pin(ready((!notes.is_empty()).then(|| ("workflows", json!({ "notes": notes })))))
    }
}

/// The shard itself has one reference.
fn is_held(token: &Weak<()>) -> bool {
    token.strong_count() > 1
}
