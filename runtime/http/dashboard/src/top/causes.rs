//! Names the causes of slow answers, from the figures of a report.
//!
//! Its thresholds are below those at which the cluster moves leaders, because a sentence changes nothing.

use std::cmp::Reverse;

use synod::internal::cluster::cluster_facts::NodeDelays;
use synod::internal::telemetry::{LoadRow, ShardFigures, time_text};
use synod::node::ProblemKind;
use synod::protocols::repair::SlowCause;
use synod::protocols::small_code::SortCold;
use synod::services::verdict::Finding;

use super::report::{NodeTimes, TopCause, TopReport};
use crate::recording::events::listed;

/// Maximum number of shards, and of findings, with a sentence of their own.
const SENTENCES_MAX: usize = 3;
/// From this share of a thread, calls mostly wait for each other.
const BUSY_SHARD: f64 = 0.6;
const BUSY_PROCESSOR: f64 = 0.9;
const SLOW_HANDLER_US: u64 = 50_000;
const SLOW_CALL_US: u64 = 100_000;
const SLOW_ROUTE_US: u64 = 250_000;
/// A sync or a round trip waits for a core up to about this many times.
const WAKES_PER_DELAY: u64 = 8;

/// One way in which a node can be slow.
struct DelayRule {
    cause: SlowCause,
    delay_us: fn(&NodeDelays) -> u64,
    threshold_us: u64,
    measure: &'static str,
    advice: &'static str,
}

const DELAY_RULES: [DelayRule; 3] = [
    DelayRule {
        cause: SlowCause::Disk,
        delay_us: |it| it.sync_us,
        threshold_us: 50_000,
        measure: "a sync takes",
        advice: "Check the disk, its limit of operations, and other programs that use it.",
    },
    DelayRule {
        cause: SlowCause::Link,
        delay_us: |it| it.round_trip_us,
        threshold_us: 40_000,
        measure: "a round trip to a majority takes",
        advice: "Check the network. `synod topology` shows the time of each link.",
    },
    DelayRule {
        cause: SlowCause::Processor,
        delay_us: |it| it.wake_delay_us,
        threshold_us: 20_000,
        measure: "a thread waits for a core for",
        advice: "Check the limit on processor time, and other programs on the machine.",
    },
];

/// Sets the causes and the summary.
pub(crate) fn explain(report: &mut TopReport, findings: &[Finding]) {
    use ProblemKind::{DiskFull, DiskHung, FailingRequests, Network, NoLeader, NoQuorum, NodeDown, PortFull};
    let mut causes = of_findings(findings, &[NoQuorum, NoLeader, DiskHung, DiskFull]);
    causes.extend(of_shards_and_nodes(report));
    causes.extend(of_findings(findings, &[PortFull, Network, NodeDown]));
    causes.extend(busy_processors(&report.nodes));
    // Each of these also follows from the causes before it.
    if causes.is_empty() {
        causes.extend(slow_method(report).or_else(|| slow_calls(report)).or_else(|| slow_route(report)));
        causes.extend(of_findings(findings, &[FailingRequests, ProblemKind::Overload]));
    }
    report.summary = causes.first().map_or_else(|| calm_summary(report), |it| format!("{}.", it.what));
    report.causes = causes;
}

fn cause(what: String, advice: &str) -> TopCause {
    TopCause { what, advice: advice.to_owned() }
}

fn of_findings(findings: &[Finding], kinds: &[ProblemKind]) -> Vec<TopCause> {
    let describe = |finding: &Finding| match &finding.advice {
        Some(advice) => cause(finding.what.clone(), advice),
        None => cause(format!("On {finding}"), "`synod status` lists all problems."),
    };
    findings.iter().filter(|it| kinds.contains(&it.kind)).take(SENTENCES_MAX).map(describe).collect()
}

fn of_shards_and_nodes(report: &TopReport) -> Vec<TopCause> {
    let shards = report.shards.iter().filter_map(busy_shard).take(SENTENCES_MAX);
    let mut nodes: Vec<_> = DELAY_RULES.iter().filter_map(|rule| slow_nodes(&report.nodes, rule)).collect();
    nodes.sort_cold_by_key(|(delay_us, _)| Reverse(*delay_us));
    let nodes = nodes.into_iter().map(|(_, cause)| cause);
    // Such a shard falls behind because of the nodes.
    let waits_for_commits = |it: &ShardFigures| it.busy < BUSY_SHARD && it.commit_us >= Some(SLOW_CALL_US);
    if report.shards.first().is_some_and(waits_for_commits) {
        nodes.chain(shards).collect()
    } else {
        shards.chain(nodes).collect()
    }
}

fn busy_shard(shard: &ShardFigures) -> Option<TopCause> {
    let is_busy = shard.is_overloaded || shard.wait_us >= SLOW_CALL_US || shard.busy >= BUSY_SHARD;
    is_busy.then(|| cause(shard.complaint(), shard.advice()))
}

/// Also gives their longest delay.
fn slow_nodes(nodes: &[NodeTimes], rule: &DelayRule) -> Option<(u64, TopCause)> {
    let slow = || nodes.iter().filter(|it| it.delays.as_ref().and_then(worst_delay) == Some(rule.cause));
    let longest_us = slow().filter_map(|it| it.delays.as_ref()).map(rule.delay_us).max()?;
    let names: Vec<String> = slow().map(|it| it.name.clone()).collect();
    let (verb, bound) = if names.len() == 1 { ("has", "") } else { ("have", "up to ") };
    let what = format!(
        "{} {verb} a slow {}: {} {bound}{}",
        listed(&names),
        rule.cause.name(),
        rule.measure,
        time_text(longest_us)
    );
    Some((longest_us, cause(what, rule.advice)))
}

/// A node without processor time also has slow syncs and round trips, so each node gets one cause.
fn worst_delay(delays: &NodeDelays) -> Option<SlowCause> {
    let multiple = |rule: &DelayRule| (rule.delay_us)(delays) / rule.threshold_us;
    let exceeded = DELAY_RULES.iter().filter(|rule| multiple(rule) > 0);
    let is_marked = |rule: &DelayRule| delays.slow == Some(rule.cause);
    let worst = exceeded.max_by_key(|rule| (is_marked(rule), multiple(rule)))?;
    let is_explained = (worst.delay_us)(delays) / WAKES_PER_DELAY <= delays.wake_delay_us;
    Some(if is_explained && !is_marked(worst) { SlowCause::Processor } else { worst.cause })
}

fn busy_processors(nodes: &[NodeTimes]) -> Option<TopCause> {
    let is_busy = |node: &&NodeTimes| {
        node.cores_used.zip(node.cores_max()).is_some_and(|(used, all)| used >= BUSY_PROCESSOR * all)
    };
    let names: Vec<String> = nodes.iter().filter(is_busy).map(|it| it.name.clone()).collect();
    let advice = "Add cores or nodes, or limit the busiest callers.";
    (!names.is_empty()).then(|| cause(format!("All cores of {} are busy", listed(&names)), advice))
}

fn slow_method(report: &TopReport) -> Option<TopCause> {
    let (row, time) = first_above(&report.methods, SLOW_HANDLER_US)?;
    let what = format!(
        "The method {} takes {time}, and the other entities of its thread wait meanwhile",
        row.key.method
    );
    Some(cause(what, "Make it cheaper, or move its slow part into a workflow."))
}

fn slow_calls(report: &TopReport) -> Option<TopCause> {
    let pool = report.pools.iter().max_by_key(|it| it.call_us)?;
    let time = time_text(pool.call_us.filter(|it| *it >= SLOW_CALL_US)?);
    let (part, advice) = if pool.handler_us > pool.wait_us.max(pool.commit_us) {
        ("in their handlers", "Make the hottest methods cheaper.")
    } else if pool.commit_us > pool.wait_us {
        ("in commits", "Look at the nodes' syncs and round trips, and at the size of the events.")
    } else {
        ("waiting", "Look for busy shards on one host, and for locks with `synod entities transactions`.")
    };
    Some(cause(format!("Calls to the pool {} take {time}, most of it {part}", pool.name), advice))
}

fn slow_route(report: &TopReport) -> Option<TopCause> {
    let (row, time) = first_above(&report.routes, SLOW_ROUTE_US)?;
    let what = format!("The route {} takes {time}, although no shard or node is slow", row.key.name);
    Some(cause(what, "Look at what its handler waits for, and at the number of its calls."))
}

fn first_above(rows: &[LoadRow], threshold_us: u64) -> Option<(&LoadRow, String)> {
    rows.iter().find_map(|row| Some((row, time_text(row.mean_us().filter(|it| *it >= threshold_us)?))))
}

fn calm_summary(report: &TopReport) -> String {
    let silent: Vec<String> =
        report.nodes.iter().filter(|it| it.delays.is_none()).map(|it| it.name.clone()).collect();
    if !silent.is_empty() {
        return format!("No cause was found, but {} sent no figures.", listed(&silent));
    }
    match report.pools.iter().filter_map(|it| it.call_us).max() {
        Some(call_us) => {
            format!("No shard or node is slow. A call to an entity takes {}.", time_text(call_us))
        }
        None => "No shard or node is slow.".to_owned(),
    }
}
