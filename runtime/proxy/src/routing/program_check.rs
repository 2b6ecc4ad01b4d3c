//! Checks routes against the program: before they are stored, at a start, and while they are in force.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use synod::Node;

use crate::document::error::Checked;
use crate::document::route::{ProxyRoute, WeightedTarget};
use crate::document::table::RouteTable;
use crate::routing::live_table::LiveTable;
use crate::targets::schemas::fetch;

/// How often the routes in force are checked, so that a deploy shows.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// Maximum number of mismatches that a node reports.
const PROBLEMS_MAX: usize = 20;

/// Checks strict routes to the kinds that this node hosts. Other hosts may start later.
pub(super) fn at_start(node: &Node, table: &RouteTable) -> Checked<()> {
    targets(table).filter(|(route, _)| route.is_strict).try_for_each(|(route, to)| {
        let schemas =
            to.target.kind().and_then(|kind| node.reach_pools().hosted_schemas(kind, route.json_form()));
        schemas.map_or(Ok(()), |it| route.check_program(to, &it))
    })
}

/// Checks strict routes. A kind that no host has described is a mismatch.
pub(super) async fn before_storing(node: &Node, table: &RouteTable) -> Checked<()> {
    if !table.routes.iter().any(|it| it.is_strict) {
        return Ok(());
    }
    let schemas = schemas(node, table).await;
    targets(table)
        .zip(schemas)
        .try_for_each(|((route, to), it)| route.check_program(to, &it.unwrap_or_default()))
}

/// The mismatches of the routes in force. Requests get the schemas that it has fetched.
pub(super) async fn problems(node: &Node, live: &LiveTable) -> Vec<String> {
    let (schemas, mut found) = (schemas(node, &live.table).await, live.table.mismatches.clone());
    let clients = live.routes.iter().flat_map(|it| &it.clients);
    for (((route, to), schemas), clients) in targets(&live.table).zip(schemas).zip(clients) {
        // Hosts that are down are a problem of their own.
        let has_no_pool =
            |kind| node.reach_pools().has_listing() && node.reach_pools().known_of_kind(kind).is_none();
        if let Some(schemas) =
            schemas.as_deref().or(to.target.kind().is_some_and(has_no_pool).then_some(&Value::Null))
        {
            found.extend(route.check_program(to, schemas).err().map(|it| it.in_text("").reason));
        }
        if schemas.is_some() {
            *clients.schemas.lock() = schemas;
        }
    }
    found.truncate(PROBLEMS_MAX);
    found
}

fn targets(table: &RouteTable) -> impl Iterator<Item = (&ProxyRoute, &WeightedTarget)> {
    table.routes.iter().flat_map(|route| route.targets.iter().map(move |to| (route, to)))
}

/// In the order of [`targets`].
async fn schemas(node: &Node, table: &RouteTable) -> Vec<Option<Arc<Value>>> {
    let fetches: Vec<_> =
        targets(table).map(|(route, to)| fetch(node, &to.target, route.json_form())).collect();
    join_all(fetches).await
}
