//! `synod lab detector`: false suspicions of the failure detector while some members are slow.

use std::time::Duration;

use serde_json::json;
use synod::protocols::detector::lab::{FalseAlarms, SlowCluster, play_slow_cluster};

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use super::trials::{bar, each_long, seed_of};
use crate::table::{Align, Table};

/// Number of nodes, as in the published experiment.
const NODES: u64 = 128;
/// How many of them are slow.
const SLOW: [u64; 6] = [1, 2, 4, 8, 16, 32];
/// How long a slow node takes for a message.
const COST: Duration = Duration::from_millis(25);
/// For how long each cluster is watched.
const TIME: Duration = Duration::from_secs(60);
/// How many times fewer false reports there are with Lifeguard.
const PUBLISHED: &str = "50 to 100";
/// Clusters without slow nodes, of which the messages are counted, and for how long.
const SIZES: [u64; 3] = [10, 100, 1_000];
const COUNTED: Duration = Duration::from_secs(10);
/// How much more one node of the largest cluster may send than one of the smallest.
const FLAT: f64 = 1.2;

/// A line of the first table.
struct DetectorRow {
    slow: u64,
    without: DetectorTotals,
    with: DetectorTotals,
}

/// What all clusters of a line have seen.
#[derive(Default)]
struct DetectorTotals {
    reports: u64,
    removals: u64,
    slowest: Duration,
}

pub(super) fn run(trials: u64, seed: u64) -> Finding {
    let bar = bar((2 * SLOW.len() as u64) * trials + SIZES.len() as u64);
    let cluster = |slow, doubt| SlowCluster { nodes: NODES, slow, cost: COST, time: TIME, doubt };
    let play = |slow, doubt| {
        let play = |trial| play_slow_cluster(cluster(slow, doubt), seed_of(trial, seed));
        DetectorTotals::of(&each_long(trials, &bar, play))
    };
    let lines: Vec<DetectorRow> = SLOW
        .into_iter()
        .map(|slow| DetectorRow { slow, without: play(slow, false), with: play(slow, true) })
        .collect();
    let quiet = |nodes| SlowCluster { nodes, slow: 0, cost: Duration::ZERO, time: COUNTED, doubt: true };
    let rates = each_long(SIZES.len() as u64, &bar, |size| {
        let nodes = SIZES[size as usize];
        play_slow_cluster(quiet(nodes), seed).messages as f64 / nodes as f64 / COUNTED.as_secs_f64()
    });
    bar.finish_and_clear();
    let text = format!(
        "Reports of healthy nodes in clusters of {NODES}, of which some take {COST:?} for each message. {trials} clusters a line, {TIME:?} each.\n\
         A node is removed when most of its observers report it. Published: {PUBLISHED} times fewer reports with Lifeguard.\n\n{}\n\
         Datagrams that a node sends a second.\n\n{}",
        table(&lines).render(),
        rate_table(&rates).render()
    );
    let sum = |sum: &DetectorTotals| json!({ "reports": sum.reports, "removals": sum.removals, "detected_ms": sum.slowest.as_millis() });
    let line = |line: &DetectorRow| json!({ "slow": line.slow, "without": sum(&line.without), "with": sum(&line.with) });
    let json = json!({
        "trials": trials, "seed": seed, "nodes": NODES, "published": PUBLISHED,
        "lines": lines.iter().map(line).collect::<Vec<_>>(),
        "messages": SIZES.iter().zip(&rates).map(|(nodes, rate)| json!({ "nodes": nodes, "per_second": rate })).collect::<Vec<_>>(),
    });
    Finding { text, json, svg: chart(&lines).svg(), misses: misses(&lines, &rates) }
}

impl DetectorTotals {
    fn of(seen: &[FalseAlarms]) -> Self {
        Self {
            reports: seen.iter().map(|seen| seen.reports).sum(),
            removals: seen.iter().map(|seen| seen.removals).sum(),
            slowest: seen.iter().map(|seen| seen.detected.unwrap_or(TIME)).max().unwrap_or_default(),
        }
    }
}

fn misses(lines: &[DetectorRow], rates: &[f64]) -> Vec<String> {
    let removed = lines.iter().filter(|line| line.with.removals > 0);
    let mut misses: Vec<String> = removed
        .map(|line| format!("{} healthy nodes removed by {}", line.with.removals, line.slow))
        .collect();
    let (least, most) =
        (rates.iter().copied().fold(f64::MAX, f64::min), rates.iter().copied().fold(0.0, f64::max));
    if most > least * FLAT {
        misses.push(format!("{least:.0} to {most:.0} messages a second"));
    }
    misses
}

fn table(lines: &[DetectorRow]) -> Table {
    let right = |name| (name, Align::Right);
    let mut table = Table::new(&[
        right("slow nodes"),
        right("reports, SWIM"),
        right("with Lifeguard"),
        right("times fewer"),
        right("removed, SWIM"),
        right("with Lifeguard"),
        right("dead node removed after"),
        right("with Lifeguard"),
    ]);
    for DetectorRow { slow, without, with } in lines {
        let fewer = match (without.reports, with.reports) {
            (0, 0) => "-".to_owned(),
            (_, 0) => "all".to_owned(),
            (without, with) => format!("{:.0}", without as f64 / with as f64),
        };
        table.row(vec![
            slow.to_string(),
            without.reports.to_string(),
            with.reports.to_string(),
            fewer,
            without.removals.to_string(),
            with.removals.to_string(),
            format!("{:.1} s", without.slowest.as_secs_f64()),
            format!("{:.1} s", with.slowest.as_secs_f64()),
        ]);
    }
    table
}

fn rate_table(rates: &[f64]) -> Table {
    let mut table = Table::new(&[("nodes", Align::Right), ("ours", Align::Right)]);
    for (nodes, rate) in SIZES.iter().zip(rates) {
        table.row(vec![nodes.to_string(), format!("{rate:.1}")]);
    }
    table
}

fn chart(lines: &[DetectorRow]) -> Chart {
    let series = |name: &str, colour, sum: fn(&DetectorRow) -> &DetectorTotals| Series {
        name: name.to_owned(),
        mark: SeriesStyle::Line,
        colour,
        points: lines.iter().map(|line| (line.slow as f64, sum(line).reports as f64)).collect(),
    };
    let most = lines.iter().map(|line| line.without.reports).max().unwrap_or_default().max(10) as f64;
    Chart {
        title: format!("Reports of healthy nodes in clusters of {NODES}"),
        across: ("slow nodes", Scale::Logarithmic(1.0, 32.0), SLOW.map(|slow| slow as f64).to_vec()),
        up: ("reports", Scale::Linear(0.0, most), vec![0.0, most / 2.0, most]),
        series: vec![series("SWIM", 0, |line| &line.without), series("with Lifeguard", 1, |line| &line.with)],
    }
}
