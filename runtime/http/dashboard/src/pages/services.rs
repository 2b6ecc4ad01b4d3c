//! The pages `traffic`, `stores` and `statuses`.

use std::collections::BTreeMap;

use futures_util::future::join;
use serde_json::{Map, Value, json};
use synod_http::HttpResult;
use synod_http::internal::redact_statuses;

use super::figures::{ClusterFigures, rate_row};
use super::request::{NodeStatuses, PageRequest};
use crate::recording::counts::NamedFigures;
use crate::recording::subjects::Subject;
use crate::reports::messages::OWN_SERVICES;

pub(super) async fn traffic(request: &PageRequest<'_>) -> HttpResult<Value> {
    let mut figures =
        ClusterFigures::ask(request, &[Subject::Proxy, Subject::Calls, Subject::Settings]).await;
    let routes: Value =
        figures.rows(Subject::Proxy).iter().map(|(name, sum)| rate_row(name, sum, &[])).collect();
    let (calls, settings) = (figures.rows(Subject::Calls), figures.rows(Subject::Settings));
    let call = |(name, sum): &(String, NamedFigures)| {
        let mut row = rate_row(name, sum, &["ejected", "in_progress"]);
        for (field, gauge) in [("open_on", "open"), ("half_open_on", "half_open")] {
            let nodes = figures.by_node(Subject::Calls, name).filter(|(_, own)| own.gauge(gauge) > 0);
            row[field] = nodes.map(|(node, _)| node.as_str()).collect();
        }
        row
    };
    let setting = |(name, _): &(String, NamedFigures)| {
        let (versions, refused) =
            (versions(&figures, name, "version", 0), versions(&figures, name, "refused", 1));
        json!({ "name": name, "versions": versions, "refused": refused })
    };
    Ok(json!({
        "routes": routes,
        "calls": calls.iter().map(call).collect::<Value>(),
        "settings": settings.iter().map(setting).collect::<Value>(),
        "hidden": figures.hidden,
        "omitted": figures.omitted,
    }))
}

pub(super) async fn stores(request: &PageRequest<'_>) -> HttpResult<Value> {
    let (mut figures, statuses) =
        join(ClusterFigures::ask(request, &[Subject::Stores, Subject::Caches]), request.statuses()).await;
    let store = |(name, sum): &(String, NamedFigures)| {
        let mut row = rate_row(name, sum, &["keys", "tombstones", "hints", "bytes", "repairs"]);
        let status = statuses.values().find_map(|services| services.get("stores")?.get(name));
        for field in ["level", "state"] {
            row[field] = status.and_then(|status| status.get(field)).cloned().unwrap_or_default();
        }
        row["moving"] = (sum.gauge("moving") > 0).into();
        row
    };
    let cache = |(name, sum): &(String, NamedFigures)| {
        let mut row = rate_row(name, sum, &["entries", "bytes", "evictions"]);
        row["hit_ratio"] = sum.recent.hit_ratio().into();
        row["total_hit_ratio"] = sum.total.hit_ratio().into();
        row
    };
    let stores: Value = figures.rows(Subject::Stores).iter().map(store).collect();
    let caches: Value = figures.rows(Subject::Caches).iter().map(cache).collect();
    let mut registers = register_stores(&statuses);
    let all = registers.len();
    registers.retain(|name, _| request.may_see(Some(&format!("registers/{name}/"))));
    Ok(json!({
        "stores": stores,
        "hidden": figures.hidden + all - registers.len(),
        "registers": registers,
        "caches": caches,
        "omitted": figures.omitted,
    }))
}

/// The reports of the nodes, by store of registers and then by node.
fn register_stores(statuses: &NodeStatuses) -> Map<String, Value> {
    let mut stores = Map::new();
    for (node, services) in statuses {
        for (name, report) in services.get("registers").and_then(Value::as_object).into_iter().flatten() {
            stores.entry(name).or_insert(Value::Null)[node] = report.clone();
        }
    }
    stores
}

pub(super) async fn statuses(request: &PageRequest<'_>) -> HttpResult<Value> {
    let mut services = BTreeMap::<String, BTreeMap<String, Value>>::new();
    let mut own = Vec::new();
    for (node, mut statuses) in request.statuses().await {
        if let Some(Value::Array(names)) = statuses.remove(OWN_SERVICES) {
            own.extend(names);
        }
        if !request.may_see_all_names() {
            redact_statuses(&mut statuses);
        }
        for (service, status) in statuses {
            services.entry(service).or_default().insert(node.clone(), status);
        }
    }
    let own: Vec<&String> = services.keys().filter(|name| own.iter().any(|it| it == *name)).collect();
    Ok(json!({ "services": services, "own": own }))
}

/// The nodes by the version of a document that a gauge shows there, from the newest down to `least`.
fn versions(figures: &ClusterFigures<'_>, document: &str, gauge: &str, least: u64) -> Value {
    let mut nodes = BTreeMap::<u64, Vec<&String>>::new();
    for (node, own) in figures.by_node(Subject::Settings, document) {
        nodes.entry(own.gauge(gauge)).or_default().push(node);
    }
    nodes.range(least..).rev().map(|(version, nodes)| json!({ "version": version, "nodes": nodes })).collect()
}
