//! The page `entities`: kinds, pools with their workflows, projections, and the actors of each node.

use std::collections::BTreeMap;

use futures_util::future::join3;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use synod::protocols::small_code::CollectMap;
use synod::services::entities::Pools;
use synod_http::HttpResult;

use super::figures::{ClusterFigures, rate_row, with_gauges};
use super::request::{NodeStatuses, PageRequest};
use crate::recording::subjects::Subject;

const POOL_GAUGES: &[&str] = &["running", "waiting", "paused", "failing_sends", "late_reminders"];
const ACTOR_GAUGES: &[&str] = &["actors", "restarts", "dead_letters", "waiting_messages"];

/// A projection, as the status of a host has it, and as the sum of all hosts.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct ProjectionRow {
    name: String,
    kind: String,
    lag_ms: u64,
    shards: u64,
    copying: u64,
    failing: u64,
    error: Option<String>,
}

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let figures = ClusterFigures::ask(request, &[Subject::Entities, Subject::Pools, Subject::Actors]);
    let (mut figures, statuses, known) = join3(figures, request.statuses(), request.pools()).await;
    let may_see = |kind: &str| request.may_see(Subject::Entities.right(kind).as_deref());
    let kinds: Value =
        figures.rows(Subject::Entities).iter().map(|(name, sum)| rate_row(name, sum, &[])).collect();
    let mut sums = figures.rows(Subject::Pools).into_iter().collect_map();
    let mut pools = Vec::new();
    for pool in &known {
        let mut kinds = request.node.service::<Pools>().map(|all| all.kinds(pool.name())).unwrap_or_default();
        kinds.retain(|kind| may_see(kind));
        let (name, shards) = (pool.name(), &pool.known_placement().shards);
        let moving = shards.iter().filter(|place| place.moving.is_some()).count();
        let row = json!({ "name": name, "shards": shards.len(), "moving": moving, "kinds": kinds });
        pools.push(with_gauges(row, &sums.remove(name).unwrap_or_default(), POOL_GAUGES));
    }
    let (projections, hidden): (Vec<_>, Vec<_>) = projections(&statuses).partition(|it| may_see(&it.kind));
    let actors = figures.by_node(Subject::Actors, "");
    let actors: Value =
        actors.map(|(node, own)| with_gauges(json!({ "node": node }), own, ACTOR_GAUGES)).collect();
    Ok(json!({
        "kinds": kinds,
        "pools": request.pool_rows(pools),
        "projections": projections,
        "actors": actors,
        "hidden": figures.hidden + hidden.len(),
        "omitted": figures.omitted,
    }))
}

fn projections(statuses: &NodeStatuses) -> impl Iterator<Item = ProjectionRow> {
    let mut sums = BTreeMap::<&String, ProjectionRow>::new();
    let all = statuses.values().filter_map(|services| services.get("projections")?.as_object()).flatten();
    for (name, own) in all.filter_map(|(name, status)| Some((name, ProjectionRow::deserialize(status).ok()?)))
    {
        let sum = sums.entry(name).or_default();
        *sum = ProjectionRow {
            name: name.clone(),
            kind: own.kind,
            lag_ms: sum.lag_ms.max(own.lag_ms),
            shards: sum.shards.saturating_add(own.shards),
            copying: sum.copying.saturating_add(own.copying),
            failing: sum.failing.saturating_add(own.failing),
            error: sum.error.take().or(own.error),
        };
    }
    sums.into_values()
}
