//! The projections of a node, and how far each is in the shards that the node owns: status, problems and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use synod_actors::actor::ActorSystem;
use synod_actors::entity_name::is_kind;
use synod_cluster::ServiceError;
use synod_cluster::node::{Node, Problem, Service};
use synod_protocols::small_code::CollectMap;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::{Counter, CounterFamily, GaugeFamily};

use crate::features::feeds::offset::FeedOffset;
use crate::features::feeds::projection::{ErasedProjection, Projection};
use crate::model::kinds::registry::Kinds;

/// The lag from which a projection is a problem, if it fails and otherwise.
const PROBLEM_LAG_MS: (u64, u64) = (5_000, 60_000);

/// The projections of all pools that a node hosts.
pub(crate) struct Projections {
    system: ActorSystem,
    /// The kinds with a feed.
    kinds: Mutex<BTreeSet<String>>,
    /// `None` once the node has ended: a sink may own the node.
    added: Mutex<Option<Vec<Arc<AddedProjection>>>>,
    lag: GaugeFamily,
    items: CounterFamily,
    failures: CounterFamily,
    resets: CounterFamily,
}

pub(crate) struct AddedProjection {
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) sink: Box<dyn ErasedProjection>,
    pub(crate) shards: Mutex<VecMap<u32, Weak<Mutex<ShardProgress>>>>,
    pub(crate) items: Counter,
    pub(crate) failures: Counter,
    pub(crate) resets: CounterFamily,
}

/// How far a projection is in one shard.
#[derive(Debug, Default)]
pub(crate) struct ShardProgress {
    /// The offset of the last batch that the sink has taken in this tenure.
    pub(crate) offset: Option<FeedOffset>,
    /// The time of the oldest change that the sink lacks, or at which the owner began to wait for the sink.
    pub(crate) behind_since_ms: Option<u64>,
    /// Why the last attempt failed.
    pub(crate) failure: Option<String>,
}

#[derive(Default, Serialize)]
struct ProjectionStatus {
    kind: String,
    shards: u32,
    copying: u32,
    failing: u32,
    lag_ms: u64,
    error: Option<String>,
}

/// Runs a projection of a kind's [feed](Kinds::with_feed) for the shards that this node owns, now or later.
pub(crate) fn add_projection(
    node: &Node,
    name: &str,
    kind: &str,
    projection: impl Projection,
) -> Result<(), ServiceError> {
    let refused = |reason: &str| ServiceError::Settings(format!("the projection {name:?} {reason}"));
    if !is_kind(name) {
        return Err(refused("needs a name of 1 to 63 letters, digits, dots, hyphens and underscores"));
    }
    let Some(all) = node.service::<Projections>().filter(|all| all.kinds.lock().contains(kind)) else {
        return Err(refused(&format!("needs a feed: host the kind {kind:?} with Kinds::with_feed first")));
    };
    let (mut added, labels) = (all.added.lock(), vec![("projection", name.to_owned())]);
    let Some(added) = added.as_mut() else { return Ok(()) };
    if added.iter().any(|other| other.name == name) {
        return Err(refused("runs on this node already"));
    }
    added.push(Arc::new(AddedProjection {
        name: name.to_owned(),
        kind: kind.to_owned(),
        sink: Box::new(projection),
        shards: Mutex::default(),
        items: all.items.get_or_create_owned(&labels),
        failures: all.failures.get_or_create_owned(&labels),
        resets: all.resets.clone(),
    }));
    Ok(())
}

impl Projections {
    /// The node begins to host these kinds.
    pub(crate) fn host(node: &Node, kinds: &Kinds) {
        let all = node.service::<Self>().unwrap_or_else(|| Self::start(node));
        all.kinds.lock().extend(kinds.feeds().map(|(kind, _)| kind.to_owned()));
    }

    /// The projections in the order in which they were added, without the first `known`.
    pub(crate) fn after(&self, known: usize) -> Vec<Arc<AddedProjection>> {
        self.added.lock().iter().flatten().skip(known).cloned().collect()
    }

    fn start(node: &Node) -> Arc<Self> {
        let metrics = node.metrics();
        let all = Arc::new(Self {
            system: node.system().clone(),
            kinds: Mutex::default(),
            added: Mutex::new(Some(Vec::new())),
            lag: metrics.gauges(
                "synod_projection_lag_milliseconds",
                "Age of the oldest change that a projection has not applied, in the shards of this host",
            ),
            items: metrics
                .counters("synod_projection_items", "Events, deletions and states that were applied"),
            failures: metrics.counters("synod_projection_failures", "Attempts of projections that failed"),
            resets: metrics
                .counters("synod_projection_resets", "Shards that projections began from the states"),
        });
        let weak = Arc::downgrade(&all);
        metrics.source(move || {
            if let Some(all) = weak.upgrade() {
                for (name, status) in all.statuses() {
                    all.lag.get_or_create(&vec![("projection", name)]).set(status.lag_ms as i64);
                }
            }
            Box::pin(ready(()))
        });
        node.add_service(all.clone());
        all
    }

    fn statuses(&self) -> BTreeMap<String, ProjectionStatus> {
        let now_ms = self.system.env().clock.wall().as_millis() as u64;
        self.after(0).iter().map(|added| (added.name.clone(), added.status(now_ms))).collect_map()
    }
}

impl AddedProjection {
    fn status(&self, now_ms: u64) -> ProjectionStatus {
        let mut status = ProjectionStatus { kind: self.kind.clone(), ..ProjectionStatus::default() };
        for (shard, progress) in self.shards.lock().iter() {
            let Some(progress) = progress.upgrade() else { continue };
            let ShardProgress { offset, behind_since_ms, failure } = &*progress.lock();
            status.shards += 1;
            status.copying += u32::from(offset.as_ref().is_some_and(FeedOffset::is_copying));
            status.lag_ms =
                status.lag_ms.max(behind_since_ms.map_or(0, |since| now_ms.saturating_sub(since)));
            if let Some(failure) = failure {
                status.failing += 1;
                status.error.get_or_insert_with(|| format!("shard {shard}: {failure}"));
            }
        }
        status
    }
}

impl Service for Projections {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem =
            |(name, ProjectionStatus { failing, lag_ms, error, .. }): (String, ProjectionStatus)| {
                let (least_ms, cause) = match error {
                    Some(error) => {
                        (PROBLEM_LAG_MS.0, format!("it fails in {failing} shards, such as {error}"))
                    }
                    None => (PROBLEM_LAG_MS.1, "its sink is slow, or it copies many states".to_owned()),
                };
                let text = format!("the projection {name} is {} s behind: {cause}", lag_ms / 1000);
                (lag_ms >= least_ms).then(|| Problem::new("projections", text))
            };
        Box::pin(ready(self.statuses().into_iter().filter_map(problem).collect()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let statuses = self.statuses();
        Box::pin(ready((!statuses.is_empty()).then(|| ("projections", json!(statuses)))))
    }

    fn end(&self) {
        let _dropped_without_the_lock = self.added.lock().take();
    }
}
