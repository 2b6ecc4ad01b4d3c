//! The page `overview`: the verdict, the findings and the members.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join;
use serde_json::{Value, json};
use synod::internal::recent_verdict;
use synod::node::ProblemKind;
use synod::protocols::vec_map::VecMap;
use synod::services::members::ClusterStatus;
use synod::services::verdict::Finding;
use synod_http::HttpResult;

use super::request::PageRequest;
use crate::recording::events::{Severity, listed};
use crate::recording::problems::OpenProblem;
use crate::reports::messages::{HealthReport, Question};
use crate::reports::survey::Silence;
use crate::topology::articulation_points;

/// Maximum number of findings on the page.
const FINDINGS_MAX: usize = 100;

/// The figures and times that the page shows beside the verdict.
struct ClusterHealth {
    status: ClusterStatus,
    reports: VecMap<String, HealthReport>,
    silent: BTreeMap<String, Silence>,
}

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let (reports, verdict) = join(request.ask(Question::Health), recent_verdict(request.node)).await;
    let (status, silent) = (request.cluster.known_status(), request.silent.borrow().clone());
    let health = ClusterHealth { status, reports, silent };
    let mut findings: Vec<Finding> = verdict.findings.iter().take(FINDINGS_MAX).cloned().collect();
    let row = |finding: &mut Finding| {
        let since_ms = health.since_ms(finding);
        if !request.may_see_all_names() {
            finding.redact();
        }
        let mut row = json!(finding);
        (row["level"], row["since_ms"]) = (json!(level(finding)), since_ms.into());
        row
    };
    let rows: Value = findings.iter_mut().map(row).collect();
    let newest = health.reports.values().filter_map(|report| report.first_map.as_ref()).max();
    let leader =
        newest.and_then(|(_, leader)| leader.as_deref()).filter(|_| !findings.iter().any(stops_first_map));
    let spare =
        verdict.spare.map(|spare| if articulation_points(request.node).is_empty() { spare } else { 0 });
    let names: BTreeSet<&String> = health.reports.keys().chain(health.silent.keys()).collect();
    let worst = findings.iter().find(|it| level(it) == Severity::Critical).or(findings.first());
    Ok(json!({
        "verdict": worst.map_or(json!("ok"), |worst| json!(level(worst))),
        "summary": summary(names.len(), &findings, spare),
        "spare": spare,
        "spare_voters": verdict.spare_voters,
        "spare_shards": verdict.spare_shards,
        "leader": leader,
        "findings": rows,
        "omitted": verdict.findings.len() - findings.len(),
        "nodes": names.into_iter().map(|name| member(&health, leader, name)).collect::<Value>(),
    }))
}

impl ClusterHealth {
    /// When a problem began, if a node has recorded that.
    fn since_ms(&self, finding: &Finding) -> Option<u64> {
        if finding.advice.is_none() {
            let wanted =
                OpenProblem { service: finding.service.clone(), text: finding.what.clone(), since_ms: 0 }
                    .identity();
            let open =
                finding.nodes.iter().filter_map(|node| self.reports.get(node)).flat_map(|it| &it.problems);
            return open.filter(|it| it.identity() == wanted).map(|it| it.since_ms).min();
        }
        let leaderless_ms = self.reports.values().filter_map(|report| report.leaderless_since_ms).min();
        // It began when the last of its nodes fell silent. One without a time may be that one.
        let times: Option<Vec<u64>> = finding.nodes.iter().map(|name| self.silent_since_ms(name)).collect();
        leaderless_ms.filter(|_| stops_first_map(finding)).or_else(|| times?.into_iter().max())
    }

    fn silent_since_ms(&self, wanted: &str) -> Option<u64> {
        let member = self.status.view.members.iter().find(|(name, _)| name.as_str() == wanted);
        match self.silent.get(wanted) {
            Some(Silence::Down | Silence::NoDashboard) => member.map(|(_, member)| member.since_ms),
            Some(Silence::NoAnswer) | None => {
                self.reports.values().filter_map(|report| report.unreachable.get(wanted)).min().copied()
            }
        }
    }
}

const fn level(finding: &Finding) -> Severity {
    if matches!(finding.kind, ProblemKind::NoQuorum | ProblemKind::NoLeader) {
        Severity::Critical
    } else {
        Severity::Warning
    }
}

fn stops_first_map(finding: &Finding) -> bool {
    finding.service == "cluster" && level(finding) == Severity::Critical
}

fn summary(nodes: usize, findings: &[Finding], spare: Option<usize>) -> String {
    let state = match findings.first() {
        Some(Finding { what, advice: Some(_), .. }) => what.clone(),
        // The text of a service says "this node", and has its cause and advice after the last colon.
        Some(Finding { what, nodes, .. }) => {
            let what = what.rsplit_once(": ").map_or(what.as_str(), |(what, _)| what);
            format!("On {}: {}", listed(nodes), what.trim_end_matches('.'))
        }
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
