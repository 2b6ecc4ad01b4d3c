//! The page `overview`: the verdict, the findings and the members.

use std::collections::BTreeSet;

use futures_util::future::join;
use serde_json::{Value, json};
use synod_gateway::HttpResult;

use super::findings::{Finding, findings};
use super::request::PageRequest;
use super::tolerance::{ClusterHealth, Tolerance};
use crate::recording::recorder::wall_ms;
use crate::reports::messages::Question;
use crate::topology::articulation_points;

/// Maximum number of findings on the page.
const FINDINGS_MAX: usize = 100;

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let (reports, pools) = join(request.ask(Question::Health), request.pools()).await;
    let (status, silent) = (request.cluster.known_status(), request.silent.borrow().clone());
    let health = ClusterHealth { status, reports, silent };
    let (voters, shards) = (health.first_map(), health.shards(&pools));
    let findings = findings(&health, &voters, &shards, wall_ms(request.node));
    let (spare_voters, spare_shards) = (voters.spare(), shards.spare());
    let leader = health.leader().flatten().filter(|_| spare_voters.is_some());
    let network =
        if articulation_points(request.node).is_empty() { Tolerance::Unknown } else { Tolerance::Spare(0) };
    let spare = voters.and(shards).and(network).spare();
    let names: BTreeSet<&String> = health.reports.keys().chain(health.silent.keys()).collect();
    Ok(json!({
        "verdict": findings.first().map_or(json!("ok"), |worst| json!(worst.level)),
        "summary": summary(names.len(), &findings, spare),
        "spare": spare,
        "spare_voters": spare_voters,
        "spare_shards": spare_shards,
        "leader": leader,
        "findings": findings[..findings.len().min(FINDINGS_MAX)],
        "omitted": findings.len().saturating_sub(FINDINGS_MAX),
        "nodes": names.into_iter().map(|name| member(&health, leader, name)).collect::<Value>(),
    }))
}

fn summary(nodes: usize, findings: &[Finding], spare: Option<usize>) -> String {
    let state = match findings.first() {
        Some(worst) => worst.headline(),
        None if nodes == 1 => "The only node is well".to_owned(),
        None => format!("All {nodes} nodes are well"),
    };
    match spare {
        None => format!("{state}."),
        Some(0) => format!("{state}. No further node may fail."),
        Some(1) => format!("{state}. Keys and entities survive the failure of one node."),
        Some(spare) => format!("{state}. Keys and entities survive the failure of {spare} nodes."),
    }
}

fn member(health: &ClusterHealth, leader: Option<&str>, name: &str) -> Value {
    let status = &health.status;
    let member = status.view.members.iter().find(|(own, _)| own.as_str() == name).map(|(_, member)| member);
    let duties = [
        ("leader", leader == Some(name)),
        ("voter", status.voters.iter().any(|it| it.as_str() == name)),
        ("witness", status.witnesses.iter().any(|it| it.as_str() == name)),
    ];
    let report = health.reports.lookup(name);
    json!({
        "name": name,
        "state": member.map_or("unknown", |it| it.state.as_str()),
        "answer": health.silent.get(name).map_or(json!("ok"), |silence| json!(silence)),
        "since_ms": member.map(|it| it.since_ms),
        "duty": duties.iter().find(|(_, has_it)| *has_it).map(|(duty, _)| duty),
        "zone": member.map_or("", |it| &it.zone),
        "roles": member.map(|it| it.roles.as_slice()).unwrap_or_default(),
        "version": member.map_or("", |it| &it.version),
        "http": member.map_or("", |it| &it.http),
        "uptime_ms": report.map(|it| it.uptime_ms),
        "problems": report.map(|it| it.problems.len()),
        "leads": report.map(|it| it.leads),
        "replicas": report.map(|it| it.replicas),
        "per_second": report.map(|it| it.per_second),
    })
}
