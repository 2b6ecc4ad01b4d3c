//! Numbers of requests with their errors and durations, which can be added and subtracted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Counts {
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    /// Reads that a cache could not answer.
    pub(crate) misses: u64,
    /// The requests whose duration was measured.
    pub(crate) timed: u64,
    pub(crate) sum_us: u64,
    /// How many of those took at most so many microseconds.
    pub(crate) buckets: BTreeMap<u64, u64>,
}

/// The traffic and the gauges of one kind, route, callee, store or cache. Those of several nodes add up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NamedFigures {
    pub(crate) per_second: f64,
    pub(crate) errors_per_second: f64,
    /// In about the last minute.
    pub(crate) recent: Counts,
    /// Since the start of the node.
    pub(crate) total: Counts,
    pub(crate) gauges: BTreeMap<String, u64>,
}

impl Counts {
    pub(crate) fn add(&mut self, other: &Self) {
        self.combine(other, u64::saturating_add);
    }

    /// The growth since `before`. A counter that began again has none.
    pub(crate) fn since(&self, before: Option<&Self>) -> Self {
        let mut growth = self.clone();
        if let Some(before) = before {
            growth.combine(before, u64::saturating_sub);
        }
        growth
    }

    pub(crate) const fn mean_us(&self) -> Option<u64> {
        self.sum_us.checked_div(self.timed)
    }

    /// The bound of the bucket with the 99th percentile. Beyond the last bucket, it is that bound or the mean.
    pub(crate) fn p99_us(&self) -> Option<u64> {
        let (mean_us, rank) = (self.mean_us()?, self.timed - self.timed / 100);
        let bound = self.buckets.iter().find(|(_, count)| **count >= rank).map(|(bound, _)| *bound);
        bound.or_else(|| self.buckets.keys().next_back().map(|last| mean_us.max(*last)))
    }

    pub(crate) fn hit_ratio(&self) -> Option<f64> {
        (self.requests > 0).then(|| self.requests.saturating_sub(self.misses) as f64 / self.requests as f64)
    }

    fn combine(&mut self, other: &Self, operation: fn(u64, u64) -> u64) {
        self.requests = operation(self.requests, other.requests);
        self.errors = operation(self.errors, other.errors);
        self.misses = operation(self.misses, other.misses);
        self.timed = operation(self.timed, other.timed);
        self.sum_us = operation(self.sum_us, other.sum_us);
        for (bound, count) in &other.buckets {
            let own = self.buckets.entry(*bound).or_default();
            *own = operation(*own, *count);
        }
    }
}

impl NamedFigures {
    pub(crate) fn add(&mut self, other: &Self) {
        self.per_second += other.per_second;
        self.errors_per_second += other.errors_per_second;
        self.recent.add(&other.recent);
        self.total.add(&other.total);
        for (name, value) in &other.gauges {
            let own = self.gauges.entry(name.clone()).or_default();
            *own = own.saturating_add(*value);
        }
    }

    pub(crate) fn gauge(&self, name: &str) -> u64 {
        self.gauges.get(name).copied().unwrap_or_default()
    }

    /// Rows with a higher rank stay where a list has to be cut: first those with trouble, then the busy ones.
    pub(crate) fn rank(&self) -> (bool, u64, u64) {
        let troubles = ["open", "half_open", "ejected", "hints", "refused", "paused"];
        let has_trouble = self.recent.errors > 0 || troubles.iter().any(|name| self.gauge(name) > 0);
        (has_trouble, self.recent.requests, self.total.requests)
    }
}
