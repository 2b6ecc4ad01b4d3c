//! The page `shards`: where the shards of a pool are, and which of them move.

use actix_web::http::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};
use synod::protocols::shard::{Placement, ShardPlace, ShardReplica};
use synod::protocols::vec_map::VecMap;
use synod_http::{HttpError, HttpResult};

use super::request::PageRequest;
use crate::reports::messages::{GroupReport, Question};

#[derive(Default, Serialize)]
struct HostRow<'a> {
    node: &'a str,
    hosts: usize,
    keeps: usize,
    entities: u64,
    drained: bool,
}

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let (pools, wanted) = (request.pools().await, request.parameter("pool"));
    let names: Vec<&str> = pools.iter().map(|pool| pool.name()).collect();
    let pool = pools.iter().find(|pool| wanted.is_none_or(|wanted| wanted == pool.name()));
    if let (None, Some(wanted)) = (pool, wanted) {
        return Err(HttpError::new(StatusCode::NOT_FOUND, format!("this node knows no pool {wanted:?}")));
    }
    let name = pool.map(|pool| pool.name());
    let question = Question::Shards { pool: name.unwrap_or_default().to_owned() };
    let reports: VecMap<String, Vec<GroupReport>> = request.ask(question).await;
    let mut page = tables(&pool.map(|pool| pool.known_placement()).unwrap_or_default(), &reports);
    (page["pool"], page["pools"]) = (name.into(), names.into());
    Ok(page)
}

fn tables(placement: &Placement, reports: &VecMap<String, Vec<GroupReport>>) -> Value {
    let mut best = VecMap::<u32, &GroupReport>::new();
    for report in reports.values().flatten() {
        let Some((_, shard)) = &report.shard else { continue };
        let known = best.entry(*shard, || report);
        if report.rank() > known.rank() {
            *known = report;
        }
    }
    let mut hosts = VecMap::<&str, HostRow<'_>>::new();
    for host in placement.hosts.values().filter(|host| host.left.is_none()) {
        hosts
            .insert(&host.name, HostRow { node: &host.name, drained: host.is_drained, ..HostRow::default() });
    }
    let (mut shards, mut moves, mut without_host) = (Vec::new(), Vec::new(), 0);
    for (shard, place) in (0_u32..).zip(&placement.shards) {
        let report = best.get(&shard);
        let (host, load) = (report.and_then(|it| it.leader.as_deref()), report.and_then(|it| it.load));
        let nodes = names(placement, place, |_| true);
        for &node in &nodes {
            let row = hosts.entry(node, || HostRow { node, drained: true, ..HostRow::default() });
            row.keeps += 1;
            if host == Some(node) {
                row.hosts += 1;
                row.entities = row.entities.saturating_add(load.map_or(0, |load| load.entities));
            }
        }
        without_host += usize::from(host.is_none());
        shards.push(json!({
            "shard": shard,
            "host": host,
            "nodes": nodes,
            "entities": load.map(|load| load.entities),
            "awake": load.map(|load| load.awake),
            "handled": load.map(|load| load.handled),
        }));
        if let Some(reason) = place.moving {
            let from = names(placement, place, |replica| replica.leaves);
            let to = names(placement, place, |replica| replica.since == place.epoch);
            moves.push(json!({ "shard": shard, "reason": reason, "from": from, "to": to }));
        }
    }
    let hosts: Vec<_> = hosts.values().collect();
    json!({ "hosts": hosts, "shards": shards, "moves": moves, "without_host": without_host })
}

fn names<'a>(
    placement: &'a Placement,
    place: &ShardPlace,
    pick: impl Fn(&ShardReplica) -> bool,
) -> Vec<&'a str> {
    place.replicas.iter().filter(|it| pick(it)).map(|replica| placement.name_of(replica.node)).collect()
}
