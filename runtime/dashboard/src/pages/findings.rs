//! Puts into words what is wrong with the cluster, since when, and what an operator can do.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;
use synod::protocols::vec_map::VecMap;

use super::tolerance::{ClusterHealth, Tolerance};
use crate::recording::events::Severity::{self, Critical, Warning};
use crate::recording::events::listed;
use crate::recording::problems::OpenProblem;
use crate::reports::survey::Silence;

/// More silent nodes with the same reason share one finding.
const SEPARATE_NODES_MAX: usize = 3;
/// The services whose problems mean that data is unavailable or at risk, once they last longer than a start or an election.
const CRITICAL_SERVICES: [&str; 2] = ["shards", "replicas"];
const CRITICAL_AFTER_MS: u64 = 15_000;

#[derive(Serialize)]
pub(super) struct Finding {
    pub(super) level: Severity,
    what: String,
    advice: Option<String>,
    since_ms: Option<u64>,
    service: String,
    nodes: Vec<String>,
}

/// The worst first. Of equal ones, causes come before their effects.
pub(super) fn findings(
    health: &ClusterHealth,
    voters: &Tolerance,
    shards: &Tolerance,
    now_ms: u64,
) -> Vec<Finding> {
    let mut all: Vec<Finding> =
        of_first_map(health, voters).into_iter().chain(of_shards(health, shards)).collect();
    for silence in [Silence::Down, Silence::NoAnswer, Silence::NoDashboard] {
        let nodes = health.silent.iter().filter(|(_, own)| **own == silence).map(|(name, _)| name.clone());
        let nodes: Vec<String> = nodes.collect();
        let size = if nodes.len() > SEPARATE_NODES_MAX { nodes.len() } else { 1 };
        all.extend(nodes.chunks(size).map(|nodes| of_silence(health, voters, silence, nodes)));
    }
    all.extend(of_links(health));
    all.extend(of_problems(health, now_ms));
    all.sort_by_key(|finding| Reverse(finding.level));
    all
}

impl Finding {
    /// The text of a service says "this node", and has its cause and advice after the last colon.
    pub(super) fn headline(&self) -> String {
        if self.advice.is_some() {
            return self.what.clone();
        }
        let what = self.what.rsplit_once(": ").map_or(self.what.as_str(), |(what, _)| what);
        format!("On {}: {}", listed(&self.nodes), what.trim_end_matches('.'))
    }

    fn new(level: Severity, what: String, advice: String, since_ms: Option<u64>, nodes: Vec<String>) -> Self {
        Self { level, what, advice: Some(advice), since_ms, service: "cluster".to_owned(), nodes }
    }
}

fn of_first_map(health: &ClusterHealth, voters: &Tolerance) -> Option<Finding> {
    let leaderless_ms = health.reports.values().filter_map(|report| report.leaderless_since_ms).min();
    match voters {
        Tolerance::Lost { missing, .. } => {
            let (nodes, since_ms) = missing_since(health, missing);
            let advice = format!(
                "Start {}, or mend the network. Until then keys, locks and members cannot change. \
                 If most voters are lost for good, see `synod recover --help`.",
                listed(&nodes)
            );
            let what = "This node reaches no majority of the voters".to_owned();
            Some(Finding::new(Critical, what, advice, leaderless_ms.or(since_ms), nodes))
        }
        Tolerance::Spare(_) | Tolerance::Unknown if health.leader() == Some(None) => {
            let advice =
                "An election takes a few seconds. If this lasts, check the links and disks of the voters.";
            let what = "The first map has no leader".to_owned();
            Some(Finding::new(Critical, what, advice.to_owned(), leaderless_ms, Vec::new()))
        }
        Tolerance::Spare(_) | Tolerance::Unknown => None,
    }
}

fn of_shards(health: &ClusterHealth, shards: &Tolerance) -> Option<Finding> {
    let Tolerance::Lost { groups, missing } = shards else { return None };
    let (nodes, since_ms) = missing_since(health, missing);
    let what = if *groups == 1 { "1 shard has".to_owned() } else { format!("{groups} shards have") };
    let advice = format!(
        "Start {}, or mend the network. Until then the entities of those shards do not answer.",
        listed(&nodes)
    );
    let finding = Finding::new(Critical, format!("{what} no majority"), advice, since_ms, nodes);
    Some(Finding { service: "shards".to_owned(), ..finding })
}

/// The nodes, and when the last of them fell silent. One without a time may be that one.
fn missing_since(health: &ClusterHealth, missing: &BTreeSet<String>) -> (Vec<String>, Option<u64>) {
    let times: Option<Vec<u64>> = missing.iter().map(|name| health.silent_since_ms(name)).collect();
    (missing.iter().cloned().collect(), times.and_then(|times| times.into_iter().max()))
}

fn of_silence(health: &ClusterHealth, voters: &Tolerance, silence: Silence, nodes: &[String]) -> Finding {
    let name = if let [name] = nodes { name.as_str() } else { "NODE" };
    let (one, several, advice) = match silence {
        // Removing a node needs a majority.
        Silence::Down if matches!(voters, Tolerance::Lost { .. }) => {
            ("is down", "are down", "Start the node again.".to_owned())
        }
        Silence::Down => (
            "is down",
            "are down",
            format!("Start the node again. If it is lost for good, run `synod nodes remove {name}`."),
        ),
        Silence::NoAnswer => (
            "does not answer",
            "do not answer",
            "Check that the node runs and is not overloaded, and that the network carries UDP to it."
                .to_owned(),
        ),
        Silence::NoDashboard => (
            "runs, but reports nothing",
            "run, but report nothing",
            "The node is starting, or its program has no dashboard. Upgrade it, or use `synod status`."
                .to_owned(),
        ),
    };
    let what = format!("{} {}", listed(nodes), if nodes.len() == 1 { one } else { several });
    let since_ms = nodes.iter().filter_map(|name| health.silent_since_ms(name)).min();
    Finding::new(Warning, what, advice, since_ms, nodes.to_vec())
}

/// Members that answer this node, and not the probes of others.
fn of_links(health: &ClusterHealth) -> impl Iterator<Item = Finding> {
    let mut observers = VecMap::<&String, Vec<&String>>::new();
    for (observer, report) in &health.reports {
        for subject in report.unreachable.keys().filter(|name| health.reports.contains_key(*name)) {
            observers.entry(subject, Default::default).push(observer);
        }
    }
    observers.into_iter().map(|(subject, observers)| {
        let what = format!("{} cannot reach {subject}", listed(&observers));
        let advice = "Check the network between them. `synod topology` shows all links.".to_owned();
        let finding =
            Finding::new(Warning, what, advice, health.silent_since_ms(subject), vec![subject.clone()]);
        Finding { service: "network".to_owned(), ..finding }
    })
}

/// The problems of services. One that several nodes report appears once.
fn of_problems(health: &ClusterHealth, now_ms: u64) -> impl Iterator<Item = Finding> {
    let mut merged = VecMap::<String, (&OpenProblem, Vec<String>)>::new();
    for (node, report) in &health.reports {
        for problem in &report.problems {
            let (oldest, nodes) = merged.entry(problem.identity(), || (problem, Vec::new()));
            nodes.push(node.clone());
            if problem.since_ms < oldest.since_ms {
                *oldest = problem;
            }
        }
    }
    merged.into_iter().map(move |(_, (OpenProblem { service, text, since_ms }, nodes))| {
        let has_lasted = now_ms.saturating_sub(*since_ms) >= CRITICAL_AFTER_MS;
        let level =
            if has_lasted && CRITICAL_SERVICES.contains(&service.as_str()) { Critical } else { Warning };
        let (what, service) = (text.clone(), service.clone());
        Finding { level, what, advice: None, since_ms: Some(*since_ms), service, nodes }
    })
}
