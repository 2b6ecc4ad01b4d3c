//! The page `consensus`: the leader of each group, and the members that lag.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join3;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use synod::internal::cluster::node::KV;
use synod::protocols::small_code::CollectMap;
use synod::protocols::vec_map::VecMap;
use synod::services::entities::Entities;
use synod_http::HttpResult;

use super::request::{NodeStatuses, PageRequest};
use crate::reports::messages::{GroupReport, Question};

/// Maximum number of groups on the page.
const GROUPS_MAX: usize = 300;

#[derive(Serialize)]
struct GroupRow<'a> {
    name: &'a str,
    pool: Option<&'a str>,
    shard: Option<u32>,
    leader: Option<&'a str>,
    term: u64,
    commit: Option<u64>,
    lag: Option<u64>,
    members: Vec<MemberRow<'a>>,
    stopped: Vec<&'a str>,
}

#[derive(Serialize)]
struct MemberRow<'a> {
    node: &'a str,
    lag: Option<u64>,
    answers: bool,
}

/// The part of the status of a Byzantine group's member that the page shows.
#[derive(Deserialize)]
struct ByzantineStatus {
    name: String,
    leader: Option<String>,
    epoch: u64,
    view: u64,
    faults: u64,
    executed: u64,
    members: BTreeMap<String, Value>,
}

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let (reports, statuses, pools) =
        join3(request.ask::<Vec<GroupReport>>(Question::Groups), request.statuses(), request.pools()).await;
    let status = request.cluster.known_status();
    let placements: VecMap<_, _> = pools.iter().map(|pool| (pool.name(), pool.known_placement())).collect();
    let intended = |report: &GroupReport| -> Vec<&str> {
        if report.name == KV {
            return status.voters.iter().chain(&status.witnesses).map(|it| it.as_str()).collect();
        }
        let of_shard = report.shard.as_ref().and_then(|(pool, shard)| {
            let placement = placements.lookup(pool.as_str())?;
            let replicas = &placement.shards.get(*shard as usize)?.replicas;
            Some(replicas.iter().map(|replica| placement.name_of(replica.node)).collect())
        });
        of_shard.unwrap_or_default()
    };
    let mut replicas = BTreeMap::<&str, Vec<(&str, &GroupReport)>>::new();
    for (node, groups) in &reports {
        groups.iter().for_each(|group| replicas.entry(&group.name).or_default().push((node, group)));
    }
    let answers = |node: &str| reports.lookup(node).is_some();
    let mut groups: Vec<_> = replicas
        .values()
        .filter_map(|replicas| {
            let (_, best) = *replicas.iter().max_by_key(|(_, report)| report.rank())?;
            Some(group(best, replicas, &intended, &answers))
        })
        .collect();
    let unreported = unreported_shards(&pools, &|name| replicas.contains_key(name));
    for report in &unreported {
        groups.push(group(report, &[], &intended, &answers));
    }
    let mut leaders = BTreeMap::<&str, usize>::new();
    groups.iter().filter_map(|group| group.leader).for_each(|node| *leaders.entry(node).or_default() += 1);
    let (total, leaderless) = (groups.len(), groups.iter().filter(|group| group.leader.is_none()).count());
    groups.sort_by_cached_key(|it| {
        let has_trouble = !it.stopped.is_empty() || it.members.iter().any(|member| !member.answers);
        (it.name != KV, it.leader.is_some(), !has_trouble, Reverse(it.lag), it.pool, it.shard)
    });
    groups.truncate(GROUPS_MAX);
    Ok(json!({
        "groups": groups,
        "total": total,
        "leaderless": leaderless,
        "omitted": total - groups.len(),
        "leaders": leaders,
        "byzantine": byzantine(&statuses),
    }))
}

/// An empty report for each shard whose hosts are all silent.
fn unreported_shards(pools: &[Arc<Entities>], is_reported: &dyn Fn(&str) -> bool) -> Vec<GroupReport> {
    let mut reports = Vec::new();
    for pool in pools {
        for number in 0..pool.known_placement().shards.len() as u32 {
            let (name, shard) = (pool.group_name(number), Some((pool.name().to_owned(), number)));
            if !is_reported(&name) {
                reports.push(GroupReport {
                    name,
                    shard,
                    term: 0,
                    leader: None,
                    has_stopped: false,
                    progress: None,
                    load: None,
                });
            }
        }
    }
    reports
}

/// Without a report of the leader, the members are the intended ones, those that reported a replica, and the leader that they name.
fn group<'a>(
    best: &'a GroupReport,
    replicas: &[(&'a str, &'a GroupReport)],
    intended: &dyn Fn(&GroupReport) -> Vec<&'a str>,
    answers: &dyn Fn(&str) -> bool,
) -> GroupRow<'a> {
    let leader = best.leader.as_deref();
    let lags: BTreeMap<&str, Option<u64>> = match &best.progress {
        Some((commit, lags)) => {
            // A leader counts the whole log for a member that has not answered it yet.
            let known = |node: &str, lag: u64| (lag < *commit || answers(node)).then_some(lag);
            lags.iter().map(|(node, lag)| (node.as_str(), known(node, *lag))).collect_map()
        }
        None => {
            let nodes = replicas.iter().map(|(node, _)| *node).chain(leader).chain(intended(best));
            nodes.map(|node| (node, None)).collect_map()
        }
    };
    GroupRow {
        name: &best.name,
        pool: best.shard.as_ref().map(|(pool, _)| pool.as_str()),
        shard: best.shard.as_ref().map(|(_, number)| *number),
        leader,
        term: best.term,
        commit: best.progress.as_ref().map(|(commit, _)| *commit),
        lag: lags.values().copied().max().flatten(),
        members: lags
            .into_iter()
            .map(|(node, lag)| MemberRow { node, lag, answers: answers(node) })
            .collect(),
        stopped: replicas.iter().filter(|(_, report)| report.has_stopped).map(|(node, _)| *node).collect(),
    }
}

/// The figures are each member's own claim. A member that lies can show any.
fn byzantine(statuses: &NodeStatuses) -> Value {
    let mut groups = VecMap::<String, VecMap<&String, ByzantineStatus>>::new();
    for (node, services) in statuses {
        let own = services.get("bft").and_then(|status| Vec::<ByzantineStatus>::deserialize(status).ok());
        for status in own.into_iter().flatten() {
            groups.entry(status.name.clone(), Default::default).insert(node, status);
        }
    }
    let row = |members: &VecMap<&String, ByzantineStatus>| {
        let best = members.values().max_by_key(|it| (it.epoch, it.executed, it.view))?;
        let member = |node: &String| {
            let executed = members.lookup(node).map(|status| status.executed);
            json!({ "node": node, "executed": executed, "lag": executed.map(|it| best.executed.saturating_sub(it)) })
        };
        let ByzantineStatus { name, leader, epoch, view, faults, .. } = best;
        let members: Value = best.members.keys().map(member).collect();
        Some(json!({
            "name": name, "leader": leader, "epoch": epoch, "view": view, "faults": faults, "members": members,
        }))
    };
    groups.values().filter_map(row).collect()
}
