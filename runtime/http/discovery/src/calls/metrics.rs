//! The metrics of calls. Their labels are the callee's name and fixed words, never an instance.

use synod::internal::telemetry::HistogramFamily;
use synod::telemetry::{Counter, CounterFamily, Gauge, GaugeFamily, Histogram, Labels, Metrics};

use crate::calls::error::CallCause;

/// The values of the label `result`. [`CalleeMetrics::result`] gives the positions.
const RESULTS: [&str; 9] = [
    "ok",
    "answer",
    "failed",
    "timeout",
    "breaker_open",
    "bulkhead_full",
    "rate_limited",
    "no_instance",
    "cancelled",
];
const BOUNDS_SECONDS: [f64; 9] = [0.001, 0.005, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 30.0];
const DECISIONS: [&str; 2] = ["made", "refused"];
const STATES: [&str; 2] = ["open", "half_open"];

/// The families of one node.
pub(super) struct CallFamilies {
    calls: CounterFamily,
    durations: HistogramFamily,
    retries: CounterFamily,
    openings: CounterFamily,
    ejections: CounterFamily,
    breakers: GaugeFamily,
    ejected: GaugeFamily,
    in_progress: GaugeFamily,
}

/// The series of one name. Clients of that name with different policies add up in them.
#[derive(Clone)]
pub(super) struct CalleeMetrics {
    results: [Counter; RESULTS.len()],
    pub(super) duration: Histogram,
    pub(super) retries_made: Counter,
    pub(super) retries_refused: Counter,
    pub(super) openings: Counter,
    pub(super) ejections: Counter,
    pub(super) open: Gauge,
    pub(super) half_open: Gauge,
    pub(super) ejected: Gauge,
    pub(super) in_progress: Gauge,
}

impl CallFamilies {
    pub(super) fn register(metrics: &Metrics) -> Self {
        Self {
            calls: metrics.counters("synod_calls", "Calls under a policy, by callee and result"),
            durations: metrics.histograms(
                "synod_call_seconds",
                "Time of admitted calls, with their retries",
                || Histogram::new(BOUNDS_SECONDS),
            ),
            retries: metrics.counters(
                "synod_call_retries",
                "Retries that were made, or refused by budget, breaker or rate limit",
            ),
            openings: metrics.counters("synod_call_breaker_openings", "Times that a circuit breaker opened"),
            ejections: metrics.counters("synod_call_ejections", "Ejections of instances, with failed trials"),
            breakers: metrics.gauges("synod_call_breakers", "Circuit breakers that are open or half open"),
            ejected: metrics.gauges("synod_call_ejected_instances", "Instances that are ejected now"),
            in_progress: metrics.gauges("synod_calls_in_progress", "Calls that hold a place in a bulkhead"),
        }
    }

    pub(super) fn of(&self, callee: &str) -> CalleeMetrics {
        let plain = vec![("callee", callee.to_owned())];
        let [retries_made, retries_refused] =
            DECISIONS.map(|word| self.retries.get_or_create_owned(&labels(callee, "decision", word)));
        let [open, half_open] =
            STATES.map(|word| self.breakers.get_or_create_owned(&labels(callee, "state", word)));
        CalleeMetrics {
            results: RESULTS.map(|word| self.calls.get_or_create_owned(&labels(callee, "result", word))),
            duration: self.durations.get_or_create_owned(&plain),
            retries_made,
            retries_refused,
            openings: self.openings.get_or_create_owned(&plain),
            ejections: self.ejections.get_or_create_owned(&plain),
            open,
            half_open,
            ejected: self.ejected.get_or_create_owned(&plain),
            in_progress: self.in_progress.get_or_create_owned(&plain),
        }
    }

    pub(super) fn remove(&self, callee: &str) {
        let plain = vec![("callee", callee.to_owned())];
        for word in RESULTS {
            self.calls.remove(&labels(callee, "result", word));
        }
        for (decision, state) in DECISIONS.into_iter().zip(STATES) {
            self.retries.remove(&labels(callee, "decision", decision));
            self.breakers.remove(&labels(callee, "state", state));
        }
        self.durations.remove(&plain);
        self.openings.remove(&plain);
        self.ejections.remove(&plain);
        self.ejected.remove(&plain);
        self.in_progress.remove(&plain);
    }
}

impl CalleeMetrics {
    pub(super) const fn result(&self, result: Result<(), CallCause>) -> &Counter {
        &self.results[match result {
            Ok(()) => 0,
            Err(CallCause::Answer) => 1,
            Err(CallCause::Failed) => 2,
            Err(CallCause::Timeout) => 3,
            Err(CallCause::BreakerOpen) => 4,
            Err(CallCause::BulkheadFull) => 5,
            Err(CallCause::RateLimited) => 6,
            Err(
                CallCause::NoInstance
                | CallCause::NoMatch
                | CallCause::Maintenance
                | CallCause::AllUnhealthy
                | CallCause::NotSynced,
            ) => 7,
        }]
    }

    pub(super) const fn cancelled(&self) -> &Counter {
        &self.results[8]
    }
}

fn labels(callee: &str, name: &'static str, word: &str) -> Labels {
    vec![("callee", callee.to_owned()), (name, word.to_owned())]
}
