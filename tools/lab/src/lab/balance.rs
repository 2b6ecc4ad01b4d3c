//! `synod lab balance`: one of eleven backends is slow for half of a minute.
//!
//! Jenson and Oanta, "Beyond Round Robin: Load Balancing for Latency", Linkerd 2016.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::json;
use synod::protocols::Timestamp;
use synod::protocols::balance::{Backend, Balancer, BalancerConfig, PickOutcome, Strategy};
use synod::protocols::prng::Prng;

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use super::retry_storm;
use super::trials::{bar, each_long, seed_of};
use crate::table::{Align, Table};

const BACKENDS: u64 = 11;
const SECONDS: usize = 60;
const CALLS_PER_SECOND: usize = 1_000;
/// The seconds in which backend 0 is slow.
const SLOW_SECONDS: Range<usize> = 15..45;

const MILLISECOND: u64 = 1_000_000;
const SLOW_LATENCY: u64 = 2_000 * MILLISECOND;
/// A slower call counts as failed. As in the published experiment, the caller still waits for its answer.
const DEADLINE: u64 = 1_000 * MILLISECOND;

/// Each strategy, with its published percentage of successes and the tolerance in points.
const PUBLISHED: [(&str, Strategy, f64, f64); 3] = [
    ("round robin", Strategy::RoundRobin, 95.0, 1.0),
    ("least connections", Strategy::LeastConnections, 99.0, 1.0),
    ("peak EWMA", Strategy::PeakEwma, 99.9, 0.05),
];

/// The means of all trials of one balancer.
struct BalanceResult {
    success_percent: f64,
    /// The calls to backend 0 in each second.
    calls: Vec<f64>,
}

/// Both experiments, and the drawing of the retry storm.
pub(super) fn run(trials: u64, seed: u64) -> (Finding, String) {
    let bar = bar(2 * PUBLISHED.len() as u64 * trials);
    let measure = |config: BalancerConfig| {
        let results = each_long(trials, &bar, |trial| play(config.clone(), seed_of(trial, seed)));
        let mean = |of: &dyn Fn(&BalanceResult) -> f64| results.iter().map(of).sum::<f64>() / trials as f64;
        BalanceResult {
            success_percent: mean(&|result| result.success_percent),
            calls: (0..SECONDS).map(|second| mean(&|result| result.calls[second])).collect(),
        }
    };
    let right = |name| (name, Align::Right);
    let mut table =
        Table::new(&[("balancer", Align::Left), right("published"), right("synod"), right("with ejection")]);
    let (mut lines, mut series, mut misses) = (Vec::new(), Vec::new(), Vec::new());
    for (colour, (name, strategy, published, tolerance)) in PUBLISHED.into_iter().enumerate() {
        let mut config = BalancerConfig::new(strategy);
        let with_ejection = measure(config.clone()).success_percent;
        config.max_ejected_percent = 0;
        let BalanceResult { success_percent, calls } = measure(config);
        if (success_percent - published).abs() > tolerance {
            misses.push(format!("{name} has {success_percent:.2} % successes, published are {published} %"));
        }
        table.row(vec![
            name.to_owned(),
            format!("{published} %"),
            format!("{success_percent:.2} %"),
            format!("{with_ejection:.2} %"),
        ]);
        lines.push(json!({
            "balancer": name,
            "published_percent": published,
            "success_percent": success_percent,
            "with_ejection_percent": with_ejection,
        }));
        let points = (0..).map(|second| f64::from(second) + 0.5).zip(calls).collect();
        series.push(Series { name: name.to_owned(), mark: SeriesStyle::Line, colour, points });
    }
    bar.finish_and_clear();

    let storm = retry_storm::run(seed);
    misses.extend(storm.misses);
    let text = format!(
        "Calls answered within 1 s, while one of 11 backends takes 2 s for 30 of 60 seconds:\n\n{}\n{}",
        table.render(),
        storm.text
    );
    let json = json!({ "lines": lines, "retry_storm": storm.json });
    (Finding { text, json, svg: chart(series).svg(), misses }, storm.svg)
}

fn play(config: BalancerConfig, seed: u64) -> BalanceResult {
    let (mut balancer, mut rng) = (Balancer::new(config, seed), Prng::fork(seed, 1));
    balancer.set_backends(Timestamp(0), (0..BACKENDS).map(|key| Backend::new(key, 1, true)));
    // By the time of the answer and the number of the call.
    let mut open = BTreeMap::<(u64, usize), _>::new();
    let (mut calls, mut successes) = (vec![0.0; SECONDS], 0.0);
    for call in 0..SECONDS * CALLS_PER_SECOND {
        let (now, second) = (call as u64 * MILLISECOND, call / CALLS_PER_SECOND);
        while let Some(first) = open.first_entry().filter(|first| first.key().0 <= now) {
            let ((answered, _), pick) = first.remove_entry();
            balancer.report(Timestamp(answered), pick, PickOutcome::Success);
        }
        let pick = balancer.choose(Timestamp(now), None, None).expect("one backend is never ejected");
        let is_slow = pick.key == 0 && SLOW_SECONDS.contains(&second);
        let latency = if is_slow { SLOW_LATENCY } else { usual_latency(&mut rng) };
        open.insert((now + latency, call), pick);
        calls[second] += f64::from(pick.key == 0);
        successes += f64::from(latency <= DEADLINE);
    }
    BalanceResult { success_percent: 100.0 * successes / (SECONDS * CALLS_PER_SECOND) as f64, calls }
}

/// A median of 167 ms and a standard deviation of 5 ms: the sum of three uniform times.
fn usual_latency(rng: &mut Prng) -> u64 {
    152 * MILLISECOND + (0..3).map(|_| rng.below(10 * MILLISECOND)).sum::<u64>()
}

fn chart(series: Vec<Series>) -> Chart {
    let ticks = |step: u32, last: u32| (0..=last / step).map(|tick| f64::from(tick * step)).collect();
    Chart {
        title: "Calls to the backend that is slow from 15 to 45 s, without ejection".to_owned(),
        across: ("seconds", Scale::Linear(0.0, SECONDS as f64), ticks(15, SECONDS as u32)),
        up: ("calls a second", Scale::Linear(0.0, 120.0), ticks(20, 120)),
        series,
    }
}
