//! Checks routes against the program: before they are stored, at a start, and while they are in force.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use synod::Node;
use synod::internal::wire::JsonForm;
use synod::services::entities::{ClusterEntities, NodeEntities};

use crate::document::error::Checked;
use crate::document::route::{ProxyRoute, WeightedTarget};
use crate::document::table::RouteTable;
use crate::document::target::RouteTarget;
use crate::routing::live_table::LiveTable;
use crate::targets::file::files_of;
use crate::targets::schemas::fetch;

/// How often the routes in force are checked, so that a deploy shows.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// Maximum number of mismatches that a node reports.
const PROBLEMS_MAX: usize = 20;

/// Checks the routes to the kinds that this node hosts. Other hosts may start later.
pub(super) fn at_start(node: &Node, table: &RouteTable) -> Checked<()> {
    let renamed = table.with_stored_kinds(node.cluster().ok().and_then(|it| it.pools()).as_deref())?;
    let table = renamed.as_ref().unwrap_or(table);
    targets(table).try_for_each(|(route, to)| {
        let schemas =
            to.target.kind().and_then(|kind| node.reach_pools().hosted_schemas(kind, JsonForm::Strict));
        schemas.map_or(Ok(()), |it| route.check_program(to, &it))
    })
}

/// Checks the routes of `text`. The error names the mismatch of each.
pub(super) async fn before_storing(node: &Node, table: &RouteTable, text: &str) -> Result<(), String> {
    let mut fetched = schemas(node, table).await;
    // The fetch has read the directory of kinds.
    let renamed = table.with_stored_kinds(node.cluster().ok().and_then(|it| it.pools()).as_deref());
    let renamed = renamed.map_err(|it| it.in_text(text).to_string())?;
    if let Some(renamed) = &renamed {
        fetched = schemas(node, renamed).await;
    }
    let (table, schemas) = (renamed.as_ref().unwrap_or(table), fetched);
    let all = targets(table)
        .zip(schemas)
        .filter_map(|((route, to), it)| check(node, route, to, it.as_deref()).err());
    let found: Vec<_> = all.take(PROBLEMS_MAX).map(|it| it.in_text(text).to_string()).collect();
    if found.is_empty() { Ok(()) } else { Err(found.join("; ")) }
}

/// The mismatches of the routes in force. Requests get the schemas that it has fetched.
pub(super) async fn problems(node: &Node, live: &LiveTable) -> Vec<String> {
    let (schemas, mut found) = (schemas(node, &live.table).await, Vec::new());
    let clients = live.routes.iter().flat_map(|it| &it.clients);
    for (((route, to), schemas), clients) in targets(&live.table).zip(schemas).zip(clients) {
        let mistake = check(node, route, to, schemas.as_deref()).err();
        let mistake =
            mistake.or_else(|| Some(route.mistake(to, &absence(node, &to.target, schemas.as_deref())?)));
        found.extend(mistake.map(|it| it.in_text("").reason));
        if schemas.is_some() {
            *clients.schemas.lock() = schemas;
        }
    }
    found.truncate(PROBLEMS_MAX);
    found
}

/// Hosts that are down are a problem of their own, and must not block a change of the routes.
fn check(node: &Node, route: &ProxyRoute, to: &WeightedTarget, schemas: Option<&Value>) -> Checked<()> {
    let has_no_pool =
        |kind| node.reach_pools().has_listing() && node.reach_pools().known_of_kind(kind).is_none();
    let schemas = schemas.or(to.target.kind().is_some_and(has_no_pool).then_some(&Value::Null));
    schemas.map_or(Ok(()), |it| route.check_program(to, it))
}

/// A missing actor or file refuses no document, because actors come and go, and each program has its own files.
fn absence(node: &Node, target: &RouteTarget, schemas: Option<&Value>) -> Option<String> {
    if let (RouteTarget::Actor(actor), Some(Value::Null)) = (target, schemas) {
        let (name, interface) = (&actor.name, &actor.interface);
        return Some(format!(
            "to.actor: no actor {name} with the interface {interface} runs: correct it, or start it"
        ));
    }
    let RouteTarget::File(file) = target else { return None };
    let files = files_of(node);
    let mut names = file.name.constant().into_iter().chain(file.fallback.clone());
    let name = names.find(|name| files.response(name, ("/", None), None).is_none())?;
    Some(format!("to.file: the program has no file {name}: correct it, or add it to App::files"))
}

fn targets(table: &RouteTable) -> impl Iterator<Item = (&ProxyRoute, &WeightedTarget)> {
    table.routes.iter().flat_map(|route| route.targets.iter().map(move |to| (route, to)))
}

/// In the order of [`targets`].
async fn schemas(node: &Node, table: &RouteTable) -> Vec<Option<Arc<Value>>> {
    let fetches: Vec<_> = targets(table).map(|(_, to)| fetch(node, &to.target)).collect();
    join_all(fetches).await
}
