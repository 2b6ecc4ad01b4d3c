//! The quarantine as a service of a node: its start, its exchange with the first map, its status and its metric.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, ready};
use serde_json::{Value, json};
use synod_actors::entity_name::kind_of;
use synod_cluster::node::{Node, Problem, Service};
use synod_cluster::rows::RowsError;
use synod_macros::boxed;
use tokio::time::{sleep, timeout};

use crate::limits::quarantine::list::{SetAsideState, SetAsideWork};
use crate::limits::quarantine::state::{WatchedKind, WorkQuarantine};
use crate::limits::quarantine::watchdog;
use crate::model::kinds::registry::Kinds;

const DEFAULT_LIMIT: Duration = Duration::from_secs(10);
/// How long a start or a restart waits for the first map, and the pause after a failure.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of entries that a node reports as problems.
const PROBLEMS_MAX: usize = 10;

/// Among the settings of [`Kinds`].
struct BlockingLimit(Duration);

impl Kinds {
    /// How long a handler, workflow or projection may block its thread before it is set aside. Default 10 s, minimum 1 s.
    ///
    /// Time in an `await` does not count. With `Duration::MAX`, such work is only logged.
    #[must_use]
    pub fn with_blocking_limit(mut self, limit: Duration) -> Self {
        if limit < Duration::from_secs(1) {
            self.mistake
                .get_or_insert(format!("Kinds::with_blocking_limit needs 1 s or more, not {limit:?}"));
        }
        self.with_settings(Arc::new(BlockingLimit(limit)))
    }
}

/// Completes with the reason when code of an entity has passed [its limit](Kinds::with_blocking_limit), and is set aside.
#[boxed]
pub(crate) async fn await_stuck(node: &Node) -> String {
    loop {
        if let Some(quarantine) = node.service::<WorkQuarantine>() {
            let mut stuck = quarantine.stuck.subscribe();
            let reason = stuck.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
            // The task that usually does this may be on the stuck thread.
            quarantine.exchange().await;
            return reason.unwrap_or_default();
        }
        sleep(TIMEOUT).await;
    }
}

impl WorkQuarantine {
    /// The node's quarantine. A node that hosts nothing gets a temporary one.
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        let new = || Arc::new(Self::new(node.system().clone(), node.rows("synod-set-aside").ok()));
        node.service::<Self>().unwrap_or_else(new)
    }

    /// Call it once, before the node hosts its first pool.
    pub(crate) async fn start(node: &Node) -> Arc<Self> {
        let quarantine = Self::of(node);
        if quarantine.has_threads {
            let loading = quarantine.clone();
            if let Err(error) = node.env().on_disk("set-aside", move |disk| loading.load(disk)).await {
                tracing::warn!(node = %node.name(), %error, "cannot read set-aside.json, and starts without it");
            }
            watchdog::start(&quarantine);
        }
        let help = "Pieces of work in the cluster that are suspected, set aside or skipped";
        let (gauges, weak) =
            (node.metrics().gauges("synod_set_aside_work", help), Arc::downgrade(&quarantine));
        node.metrics().source(move || {
            let entries = weak.upgrade().map(|it| it.entries()).unwrap_or_default();
            for state in [SetAsideState::Suspected, SetAsideState::SetAside, SetAsideState::Skipped] {
                let count = entries.iter().filter(|it| it.state == state).count();
                gauges.get_or_create(&vec![("state", state.as_str().to_owned())]).set(count as i64);
            }
            Box::pin(ready(()))
        });
        node.add_service(quarantine.clone());
        quarantine
    }

    /// The node begins to host these kinds.
    pub(crate) fn watch_kinds(&self, kinds: &Kinds) {
        let limit = kinds.settings.peek::<BlockingLimit>().map_or(DEFAULT_LIMIT, |limit| limit.0);
        self.kinds.lock().extend(kinds.names().filter_map(|name| {
            Some(WatchedKind {
                name: name.to_owned(),
                messages: kinds.find(name)?.messages().to_vec(),
                limit,
            })
        }));
    }

    /// Gives this node's incidents to the first map and reads the list, if the map answers soon.
    async fn exchange(self: &Arc<Self>) {
        let _late = timeout(TIMEOUT, self.update(&mut |_| ())).await;
    }

    /// The same, until the map has answered.
    pub(crate) async fn refresh(self: &Arc<Self>) {
        while let Err(error) = self.update(&mut |_| ()).await {
            if let RowsError::Decode { .. } = error {
                return tracing::error!(node = %self.system.name(), %error, "cannot read which work is set aside");
            }
            sleep(TIMEOUT / 10).await;
        }
    }

    /// Keeps this node's copy and the first map equal.
    pub(crate) async fn follow(self: Arc<Self>) {
        let Some(mut changes) = self.rows.as_ref().map(|rows| rows.watch("")) else { return };
        loop {
            tokio::select! {
                biased;
                () = self.recorded.notified() => {}
                change = changes.next() => if change.is_none() { return },
            }
            self.refresh().await;
        }
    }
}

// Any client reads these reports. Ids of entities and workflows need the right to inspect, so they have none.
impl Service for WorkQuarantine {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        let problem = || Problem::new("entities", "code of an entity blocks a thread: restart this node");
        Box::pin(ready(if self.stuck.borrow().is_some() { Err(problem()) } else { Ok(()) }))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |SetAsideWork { entity, reason, .. }| {
            let kind = kind_of(&entity);
            let advice = "see `synod entities set-aside`, then release or skip it";
            Problem::new(
                "entities",
                format!("work of the kind {kind:?} is set aside, because {reason}: {advice}"),
            )
        };
        let held = self.entries().into_iter().filter(|it| it.state == SetAsideState::SetAside);
        Box::pin(ready(held.take(PROBLEMS_MAX).map(problem).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let summary = |it: &SetAsideWork| json!({ "kind": kind_of(&it.entity), "state": it.state, "reason": it.reason });
        let entries: Vec<Value> = self.entries().iter().map(summary).collect();
        Box::pin(ready((!entries.is_empty()).then(|| ("set_aside", json!(entries)))))
    }

    fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }
}
