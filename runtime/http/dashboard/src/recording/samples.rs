//! The ring of one sample a second, and the traffic of each name in the last minute.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use synod::protocols::small_code::CollectMap;
use tokio::time::Instant;

use super::counts::{Counts, NamedFigures};
use super::subjects::{Subject, Totals};

/// Fifteen minutes, and some seconds for charts that end at a whole step.
const SAMPLES_MAX: usize = 910;
/// The counters of all names are kept at every tenth sample, for a minute.
const CHECKPOINT_INTERVAL: u64 = 10;
const CHECKPOINTS_MAX: usize = 6;
/// The number of samples over which a node's rate of requests is averaged.
const RATE_SAMPLES: usize = 5;

pub(crate) struct SampleRing {
    samples: VecDeque<Sample>,
    taken: u64,
    last: (Instant, Totals),
    /// The oldest first, and never empty.
    checkpoints: VecDeque<(Instant, Totals)>,
}

struct Sample {
    /// In Unix time.
    second: u64,
    /// Only subjects with traffic.
    points: Box<[(Subject, Point)]>,
}

/// The traffic of one subject in one step of a chart. It travels as an array, because a node sends hundreds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(from = "[u64; 5]", into = "[u64; 5]")]
pub(crate) struct Point {
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    pub(crate) timed: u64,
    pub(crate) sum_us: u64,
    /// Of the worst node and second.
    pub(crate) p99_us: u64,
}

/// The time axis of a chart, in Unix seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Steps {
    pub(crate) from: u64,
    pub(crate) seconds: u64,
    pub(crate) count: u64,
}

/// The samples of one node on a time axis.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SampleReport {
    /// The second of the oldest sample.
    pub(crate) first: Option<u64>,
    /// The steps with traffic, by their numbers.
    pub(crate) series: BTreeMap<Subject, BTreeMap<u64, Point>>,
}

impl SampleRing {
    pub(super) fn new(totals: Totals) -> Self {
        let last = (Instant::now(), totals);
        Self { samples: VecDeque::new(), taken: 0, checkpoints: [last.clone()].into(), last }
    }

    /// Adds the growth of the counters since the last call, as the sample of `second`.
    pub(super) fn push(&mut self, second: u64, totals: Totals) {
        let point = |(subject, rows): (&Subject, &BTreeMap<String, Counts>)| {
            let mut growth = Counts::default();
            for (name, counts) in rows {
                growth.add(&counts.since(find(&self.last.1, *subject, name)));
            }
            if *subject == Subject::Entities {
                // The handlers' time leaves out all waiting, so the senders give the latency.
                growth = Counts { requests: growth.requests, errors: growth.errors, ..Counts::default() };
            }
            let Counts { requests, errors, timed, sum_us, .. } = growth;
            let point = Point { requests, errors, timed, sum_us, p99_us: growth.p99_us().unwrap_or(0) };
            (requests > 0 || errors > 0 || timed > 0).then_some((subject.series(), point))
        };
        let points = totals.iter().filter_map(point).collect();
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { second, points });
        self.last = (Instant::now(), totals);
        self.taken += 1;
        if self.taken.is_multiple_of(CHECKPOINT_INTERVAL) {
            if self.checkpoints.len() == CHECKPOINTS_MAX {
                self.checkpoints.pop_front();
            }
            self.checkpoints.push_back(self.last.clone());
        }
    }

    pub(crate) fn report(&self, steps: Steps) -> SampleReport {
        let mut series: BTreeMap<_, BTreeMap<u64, Point>> =
            self.last.1.keys().map(|subject| (subject.series(), BTreeMap::new())).collect_map();
        for Sample { second, points } in &self.samples {
            let step = second.checked_sub(steps.from).and_then(|offset| offset.checked_div(steps.seconds));
            let Some(step) = step.filter(|step| *step < steps.count) else { continue };
            for (subject, point) in points {
                series.entry(*subject).or_default().entry(step).or_default().add(point);
            }
        }
        SampleReport { first: self.samples.front().map(|sample| sample.second), series }
    }

    /// The traffic of each name, without gauges.
    pub(crate) fn figures(&self, subject: Subject) -> BTreeMap<String, NamedFigures> {
        let ((now, totals), (then, before)) = (&self.last, &self.checkpoints[0]);
        let seconds = now.duration_since(*then).as_secs_f64().max(1.0);
        let figures = |(name, total): (&String, &Counts)| {
            let recent = total.since(find(before, subject, name));
            let figures = NamedFigures {
                per_second: recent.requests as f64 / seconds,
                errors_per_second: recent.errors as f64 / seconds,
                recent,
                total: Counts { buckets: BTreeMap::new(), ..*total },
                gauges: BTreeMap::new(),
            };
            (name.clone(), figures)
        };
        totals.get(&subject).into_iter().flatten().map(figures).collect_map()
    }

    /// The requests of clients in each of the last seconds, on average.
    pub(crate) fn client_rate(&self) -> f64 {
        let points = self.samples.iter().rev().take(RATE_SAMPLES).flat_map(|sample| &sample.points);
        let served =
            points.filter(|(subject, _)| [Subject::App, Subject::Proxy, Subject::Data].contains(subject));
        served.map(|(_, point)| point.requests).sum::<u64>() as f64 / RATE_SAMPLES as f64
    }
}

impl Point {
    pub(crate) fn add(&mut self, other: &Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
        self.timed = self.timed.saturating_add(other.timed);
        self.sum_us = self.sum_us.saturating_add(other.sum_us);
        self.p99_us = self.p99_us.max(other.p99_us);
    }
}

impl From<[u64; 5]> for Point {
    fn from([requests, errors, timed, sum_us, p99_us]: [u64; 5]) -> Self {
        Self { requests, errors, timed, sum_us, p99_us }
    }
}

impl From<Point> for [u64; 5] {
    fn from(Point { requests, errors, timed, sum_us, p99_us }: Point) -> Self {
        [requests, errors, timed, sum_us, p99_us]
    }
}

fn find<'a>(totals: &'a Totals, subject: Subject, name: &str) -> Option<&'a Counts> {
    totals.get(&subject)?.get(name)
}
