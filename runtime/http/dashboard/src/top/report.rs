//! Adds up the load of all members.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use synod::internal::cluster::cluster_facts::NodeDelays;
use synod::internal::telemetry::{LoadKey, LoadRanking, LoadRow, NodeLoad, PoolAsks, ShardFigures};
use synod::protocols::small_code::SortCold;
use synod::protocols::vec_map::VecMap;

use crate::reports::messages::LoadReport;
use crate::reports::survey::Silence;

/// Maximum number of rows in a table.
const ROWS_MAX: usize = 50;

/// Where the cluster's time went in the last 5 to 10 seconds.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopReport {
    /// The first cause as a sentence, or that there is none.
    pub summary: String,
    /// What slows the cluster down, the likeliest first.
    pub causes: Vec<TopCause>,
    /// The pools with calls.
    pub pools: Vec<PoolTimes>,
    /// All members.
    pub nodes: Vec<NodeTimes>,
    /// The busiest shards.
    pub shards: Vec<ShardFigures>,
    /// The pairs of entity and method with the most time.
    pub entities: Vec<LoadRow>,
    /// The methods with the most time.
    pub methods: Vec<LoadRow>,
    /// The routes with the most time.
    pub routes: Vec<LoadRow>,
    /// The callers with the most requests.
    pub callers: Vec<LoadRow>,
    /// Whether the last four are empty because the client may not see names.
    pub is_redacted: bool,
}

/// One reason for slow answers.
#[derive(Debug, Serialize, Deserialize)]
pub struct TopCause {
    /// A sentence without its full stop.
    pub what: String,
    /// What to do.
    pub advice: String,
}

/// The mean times of the calls to one pool. Each is `None` without a sample.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PoolTimes {
    /// The pool.
    pub name: String,
    /// Handled messages a second.
    pub per_second: f64,
    /// Asks a second that were refused because of overload.
    pub refused_per_second: f64,
    /// Of an ask, as its sender sees it.
    pub call_us: Option<u64>,
    /// The part of it in queues and in the network.
    pub wait_us: Option<u64>,
    /// Of a handler.
    pub handler_us: Option<u64>,
    /// Of a commit. Reads need none.
    pub commit_us: Option<u64>,
}

/// The figures of one member.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeTimes {
    /// The member.
    pub name: String,
    /// Its state in a few words, such as why it has no figures.
    pub state: String,
    /// How many cores its process keeps busy.
    pub cores_used: Option<f64>,
    /// How many it may use, as a whole number.
    pub cores: Option<usize>,
    /// The CPU limit of its container, in cores.
    pub cpu_limit: Option<f64>,
    /// `None` if it sent no figures.
    pub delays: Option<NodeDelays>,
}

impl NodeTimes {
    /// How many cores it may use, with the fraction of a CPU limit.
    #[must_use]
    pub fn cores_max(&self) -> Option<f64> {
        self.cpu_limit.or(self.cores.map(|cores| cores as f64))
    }
}

impl TopReport {
    /// The figures, without causes.
    pub(crate) fn of(reports: &VecMap<String, LoadReport>, silent: &BTreeMap<String, Silence>) -> Self {
        let loads: Vec<_> = reports.iter().map(|(name, it)| (name.as_str(), &it.load)).collect();
        let mut shards = ShardFigures::of(&loads);
        shards.truncate(ROWS_MAX);
        let mut nodes: Vec<_> = reports.iter().map(|(name, report)| answering_node(name, report)).collect();
        nodes.extend(silent.iter().map(|(name, silence)| silent_node(name, *silence)));
        nodes.sort_cold_by(|a, b| a.name.cmp(&b.name));
        Self {
            pools: pools(&loads),
            nodes,
            shards,
            entities: sums(&loads, |it| &it.entities, LoadRanking::Time),
            methods: sums(&loads, |it| &it.methods, LoadRanking::Time),
            routes: sums(&loads, |it| &it.routes, LoadRanking::Time),
            callers: sums(&loads, |it| &it.callers, LoadRanking::Calls),
            ..Self::default()
        }
    }
}

fn answering_node(name: &str, report: &LoadReport) -> NodeTimes {
    let state = match report.delays.slow {
        Some(cause) => format!("slow {}", cause.name()),
        None if report.delays.is_drained_of_leaders => "drained of leaders".to_owned(),
        None => "up".to_owned(),
    };
    let delays = Some(report.delays.clone());
    let LoadReport { cores_used, cores, cpu_limit, .. } = *report;
    NodeTimes { name: name.to_owned(), state, cores_used, cores, cpu_limit, delays }
}

fn silent_node(name: &str, silence: Silence) -> NodeTimes {
    let reason = match silence {
        Silence::Down => "down",
        Silence::NoAnswer => "no answer",
        Silence::NoDashboard => "earlier release, or starting",
    };
    NodeTimes { name: name.to_owned(), state: format!("no figures: {reason}"), ..NodeTimes::default() }
}

fn pools(loads: &[(&str, &NodeLoad)]) -> Vec<PoolTimes> {
    let handlers = sums(loads, |it| &it.pools, LoadRanking::Time);
    let commits = sums(loads, |it| &it.pool_commits, LoadRanking::Time);
    let asks = || loads.iter().flat_map(|(_, load)| &load.asks).filter(|it| it.sampled + it.refused > 0.0);
    let names: BTreeSet<&String> =
        handlers.iter().map(|it| &it.key.scope).chain(asks().map(|it| &it.pool)).collect();
    let times = |name: &String| {
        let sum = |field: fn(&PoolAsks) -> f64| {
            asks().filter(|it| it.pool == *name).fold(0.0, |sum, it| sum + field(it))
        };
        let sampled = sum(|it| it.sampled);
        let mean = |sum_us: f64| (sampled > 0.0).then(|| (sum_us / sampled) as u64);
        let handled = handlers.iter().find(|it| it.key.scope == *name);
        let handler_us = handled.and_then(LoadRow::mean_us);
        let commit_us = commits.iter().find(|it| it.key.scope == *name).and_then(LoadRow::mean_us);
        let call_us = mean(sum(|it| it.total_us));
        // Calls also wait at the host and in the network, which only the difference shows.
        let work_us = handler_us.map(|it| it.saturating_add(commit_us.unwrap_or(0)));
        let rest_us = call_us.zip(work_us).map(|(call, work)| call.saturating_sub(work));
        PoolTimes {
            name: name.clone(),
            per_second: handled.map_or(0.0, |it| it.per_second),
            refused_per_second: sum(|it| it.refused),
            call_us,
            wait_us: rest_us.max(mean(sum(|it| it.wait_us))),
            handler_us,
            commit_us,
        }
    };
    names.into_iter().map(times).collect()
}

fn sums(
    loads: &[(&str, &NodeLoad)],
    table: fn(&NodeLoad) -> &[LoadRow],
    ranking: LoadRanking,
) -> Vec<LoadRow> {
    let mut all: Vec<&LoadRow> = loads.iter().flat_map(|(_, load)| table(load)).collect();
    all.sort_cold_by(|a, b| LoadKey::cmp(&a.key, &b.key));
    let mut rows = Vec::<LoadRow>::new();
    for row in all {
        match rows.last_mut().filter(|last| last.key == row.key) {
            Some(sum) => sum.add(row),
            None => rows.push(row.clone()),
        }
    }
    ranking.sort(&mut rows);
    rows.truncate(ROWS_MAX);
    rows
}
