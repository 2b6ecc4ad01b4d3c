//! The second part of `synod lab balance`: a server pauses, and retries keep it overloaded afterwards.
//!
//! The server works through one queue in order, including the requests whose callers have timed out.

use std::collections::VecDeque;
use std::ops::Range;

use serde_json::json;
use synod::protocols::Timestamp;
use synod::protocols::prng::Prng;
use synod::protocols::resilience::{
    Breaker, BreakerConfig, CallResult, Permit, RetryBudget, RetryBudgetConfig,
};

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use crate::table::{Align, Table};

/// Time passes in steps of a millisecond, and the server answers one request in each.
const STEPS_PER_SECOND: usize = 1_000;
const SECONDS: usize = 60;
const PAUSE_SECONDS: Range<usize> = 10..15;
/// The probability of a new call in a step.
const LOAD: f64 = 0.6;
const TIMEOUT_STEPS: usize = 1_000;
const ATTEMPTS: u32 = 3;

/// What limits the retries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Protection {
    Nothing,
    Budget,
    BudgetAndBreaker,
}

/// What happened in one second.
#[derive(Clone, Copy, Default)]
struct StormSecond {
    calls: u32,
    requests: u32,
    successes: u32,
}

/// A request whose caller still waits.
struct WaitingRequest {
    deadline: usize,
    attempt: u32,
    permit: Option<Permit>,
}

struct Storm {
    budget: Option<RetryBudget>,
    breaker: Option<Breaker>,
    /// The server's queue: first the requests that have timed out, then the others.
    timed_out: usize,
    waiting: VecDeque<WaitingRequest>,
    seconds: [StormSecond; SECONDS],
}

pub(super) fn run(seed: u64) -> Finding {
    let right = |name| (name, Align::Right);
    let mut table = Table::new(&[
        ("callers", Align::Left),
        right("requests a call"),
        right("successes"),
        right("recovery"),
    ]);
    let (mut lines, mut series, mut misses) = (Vec::new(), Vec::new(), Vec::new());
    for (name, protection, colour) in [
        ("retries alone", Protection::Nothing, 1),
        ("with budget", Protection::Budget, 0),
        ("with budget and breaker", Protection::BudgetAndBreaker, 2),
    ] {
        let seconds = Storm::play(protection, seed);
        let calls: u32 = seconds.iter().map(|second| second.calls).sum();
        let per_call =
            |of: fn(&StormSecond) -> u32| f64::from(seconds.iter().map(of).sum::<u32>()) / f64::from(calls);
        let (requests, percent) =
            (per_call(|second| second.requests), 100.0 * per_call(|second| second.successes));
        let recovery = recovery_seconds(&seconds);
        if recovery.is_some() == (protection == Protection::Nothing) {
            let found = if recovery.is_some() { "recovers" } else { "does not recover" };
            misses.push(format!("{name}, the server {found}"));
        }
        table.row(vec![
            name.to_owned(),
            format!("{requests:.2}"),
            format!("{percent:.0} %"),
            recovery.map_or("never".to_owned(), |seconds| format!("{seconds} s")),
        ]);
        lines.push(json!({
            "callers": name,
            "requests_per_call": requests,
            "success_percent": percent,
            "recovery_seconds": recovery,
        }));
        let points = |of: fn(&StormSecond) -> u32| {
            (0..).zip(&seconds).map(|(time, second)| (f64::from(time) + 0.5, f64::from(of(second)))).collect()
        };
        let (successes, requests) = (points(|second| second.successes), points(|second| second.requests));
        series.push(Series { name: name.to_owned(), mark: SeriesStyle::Line, colour, points: successes });
        series.push(Series { name: String::new(), mark: SeriesStyle::Dashes, colour, points: requests });
    }
    let text = format!(
        "A server at 60 % load pauses for 5 s. Callers make three attempts of 1 s:\n\n{}",
        table.render()
    );
    Finding { text, json: lines.into(), svg: chart(series).svg(), misses }
}

impl Storm {
    fn play(protection: Protection, seed: u64) -> [StormSecond; SECONDS] {
        let mut storm = Self {
            budget: (protection != Protection::Nothing)
                .then(|| RetryBudget::new(RetryBudgetConfig::default())),
            breaker: (protection == Protection::BudgetAndBreaker)
                .then(|| Breaker::new(BreakerConfig::default())),
            timed_out: 0,
            waiting: VecDeque::new(),
            seconds: [StormSecond::default(); SECONDS],
        };
        let mut rng = Prng::new(seed);
        for step in 0..SECONDS * STEPS_PER_SECOND {
            if !PAUSE_SECONDS.contains(&(step / STEPS_PER_SECOND)) {
                storm.answer(step);
            }
            while let Some(request) = storm.waiting.pop_front_if(|request| request.deadline <= step) {
                storm.timed_out += 1;
                storm.report(step, request.permit, CallResult::Failure);
                if request.attempt < ATTEMPTS
                    && storm.budget.as_mut().is_none_or(|budget| budget.try_withdraw(time_of(step)))
                {
                    storm.send(step, request.attempt + 1);
                }
            }
            if rng.chance(LOAD) {
                storm.seconds[step / STEPS_PER_SECOND].calls += 1;
                if let Some(budget) = &mut storm.budget {
                    budget.deposit(time_of(step));
                }
                storm.send(step, 1);
            }
        }
        storm.seconds
    }

    fn answer(&mut self, step: usize) {
        if self.timed_out > 0 {
            self.timed_out -= 1;
        } else if let Some(request) = self.waiting.pop_front() {
            self.seconds[step / STEPS_PER_SECOND].successes += 1;
            self.report(step, request.permit, CallResult::Success);
        }
    }

    /// A call that the breaker refuses has failed, and is not repeated.
    fn send(&mut self, step: usize, attempt: u32) {
        if let Ok(permit) = self.breaker.as_mut().map(|breaker| breaker.acquire(time_of(step))).transpose() {
            self.seconds[step / STEPS_PER_SECOND].requests += 1;
            self.waiting.push_back(WaitingRequest { deadline: step + TIMEOUT_STEPS, attempt, permit });
        }
    }

    fn report(&mut self, step: usize, permit: Option<Permit>, result: CallResult) {
        if let (Some(breaker), Some(permit)) = (&mut self.breaker, permit) {
            breaker.report(time_of(step), permit, result);
        }
    }
}

fn time_of(step: usize) -> Timestamp {
    Timestamp(step as u64 * 1_000_000)
}

/// The time from the end of the pause until at least 95 % of the calls succeed in every second.
fn recovery_seconds(seconds: &[StormSecond]) -> Option<usize> {
    let after_pause = &seconds[PAUSE_SECONDS.end..];
    let last_bad = after_pause.iter().rposition(|second| second.successes * 100 < second.calls * 95);
    Some(last_bad.map_or(0, |last| last + 1)).filter(|&recovery| recovery < after_pause.len())
}

fn chart(series: Vec<Series>) -> Chart {
    let ticks = |step: u32, last: u32| (0..=last / step).map(|tick| f64::from(tick * step)).collect();
    Chart {
        title: "A server for 1,000 requests a second pauses from 10 to 15 s".to_owned(),
        across: ("seconds", Scale::Linear(0.0, SECONDS as f64), ticks(10, SECONDS as u32)),
        up: (
            "successes (solid) and requests (dashed) a second",
            Scale::Linear(0.0, 2_000.0),
            ticks(500, 2_000),
        ),
        series,
    }
}
