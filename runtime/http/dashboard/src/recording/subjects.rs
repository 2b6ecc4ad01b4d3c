//! The tables of the metrics that the dashboard shows. So it needs no dependency on the crates that count them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod::telemetry::Metrics;

use super::counts::Counts;
use super::metrics_text::{MetricLine, lines};

/// A group of metrics whose series have the same kind of name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    /// The program's own HTTP.
    App,
    Proxy,
    Entities,
    /// Asks to entities, as their senders time them. It is never sent, because release 0.3.0 cannot read it.
    EntityAsks,
    /// Requests for data on the operator's port.
    Data,
    Calls,
    Stores,
    Caches,
    Pools,
    Settings,
    Actors,
}

/// The counters of a node by subject and name.
pub(super) type Totals = BTreeMap<Subject, BTreeMap<String, Counts>>;
/// The gauges of one subject by name and field.
pub(crate) type NamedGauges = BTreeMap<String, BTreeMap<String, u64>>;

/// The part that a family of metrics has in [`Counts`].
enum Meaning {
    /// With the result that the labels of a series stand for.
    Requests(fn(&MetricLine<'_>) -> RequestResult),
    Errors,
    /// Errors by cause. A request whose client left has no status of 5xx, though it got no answer.
    Abandoned,
    Durations,
    /// Durations of all requests, which nothing else counts.
    TimedRequests,
}

enum RequestResult {
    Success,
    Failure,
    Miss,
    Ignored,
}

const COUNTERS: &[(Subject, &str, Meaning)] = &[
    (Subject::App, "synod_app_requests", Meaning::Requests(of_http)),
    (Subject::App, "synod_app_request_seconds", Meaning::Durations),
    (Subject::Proxy, "synod_proxy_requests", Meaning::Requests(of_http)),
    (Subject::Proxy, "synod_proxy_errors", Meaning::Abandoned),
    (Subject::Proxy, "synod_proxy_duration_seconds", Meaning::Durations),
    (Subject::Entities, "synod_entity_message_seconds", Meaning::TimedRequests),
    (Subject::Entities, "synod_entity_message_failures", Meaning::Errors),
    (Subject::EntityAsks, "synod_entity_call_seconds", Meaning::Durations),
    (Subject::Data, "synod_http_requests", Meaning::Requests(of_data_route)),
    (Subject::Data, "synod_http_put_seconds", Meaning::Durations),
    (Subject::Calls, "synod_calls", Meaning::Requests(of_call)),
    (Subject::Calls, "synod_call_seconds", Meaning::Durations),
    (Subject::Stores, "synod_store_requests", Meaning::Requests(of_store)),
    (Subject::Caches, "synod_cache_reads", Meaning::Requests(of_cache)),
    (Subject::Caches, "synod_cache_failures", Meaning::Errors),
];

/// The subject, the field, the family, and the label with the value that selects its series. Several series add up.
const GAUGES: &[(Subject, &str, &str, (&str, &str))] = &[
    (Subject::Calls, "open", "synod_call_breakers", ("state", "open")),
    (Subject::Calls, "half_open", "synod_call_breakers", ("state", "half_open")),
    (Subject::Calls, "openings", "synod_call_breaker_openings", ALL),
    (Subject::Calls, "ejected", "synod_call_ejected_instances", ALL),
    (Subject::Calls, "in_progress", "synod_calls_in_progress", ALL),
    (Subject::Stores, "keys", "synod_store_records", ("kind", "key")),
    (Subject::Stores, "tombstones", "synod_store_records", ("kind", "tombstone")),
    (Subject::Stores, "hints", "synod_store_records", ("kind", "hint")),
    (Subject::Stores, "bytes", "synod_store_bytes", ALL),
    (Subject::Stores, "moving", "synod_store_moving", ALL),
    (Subject::Stores, "repairs", "synod_store_repairs", ALL),
    (Subject::Caches, "entries", "synod_cache_entries", ("kind", "owned")),
    (Subject::Caches, "bytes", "synod_cache_bytes", ALL),
    (Subject::Caches, "evictions", "synod_cache_evictions", ALL),
    (Subject::Pools, "running", "synod_workflows", ("state", "running")),
    (Subject::Pools, "waiting", "synod_workflows", ("state", "waiting")),
    (Subject::Pools, "paused", "synod_workflows", ("state", "paused")),
    (Subject::Pools, "failing_sends", "synod_entity_failing_sends", ALL),
    (Subject::Pools, "late_reminders", "synod_entity_late_reminders", ALL),
    (Subject::Settings, "version", "synod_config_version", ALL),
    (Subject::Settings, "refused", "synod_config_refused_version", ALL),
    (Subject::Actors, "actors", "synod_actors", ALL),
    (Subject::Actors, "restarts", "synod_actor_restarts", ALL),
    (Subject::Actors, "dead_letters", "synod_dead_letters", ALL),
    (Subject::Actors, "waiting_messages", "synod_feed_messages", ALL),
];
const ALL: (&str, &str) = ("", "");

/// The beginnings of the operator's routes that carry data. The others serve probes, operators and the dashboard itself.
const DATA_ROUTES: [&str; 9] = [
    "/kv",
    "/txn",
    "/leases",
    "/registers/",
    "/entities/",
    "/workflows/",
    "/feeds/",
    "/indexes/",
    "/stores/{store}/",
];

impl Subject {
    /// The series of the charts that it adds to.
    pub(super) fn series(self) -> Self {
        if self == Self::EntityAsks { Self::Entities } else { self }
    }

    /// The key of the first map for which a client needs `read` to see a name. `None` if every client may see it.
    pub(crate) fn right(self, name: &str) -> Option<String> {
        match self {
            Self::Proxy => Some("config/synod-proxy".to_owned()),
            Self::Entities => Some(format!("entities/{name}/")),
            Self::Calls => Some(format!("services/{name}")),
            Self::Stores => Some(format!("stores/{name}/")),
            Self::Settings => Some(format!("config/{name}")),
            Self::App | Self::Data | Self::Caches | Self::Pools | Self::EntityAsks | Self::Actors => None,
        }
    }

    pub(crate) fn gauges(self, metrics: &Metrics) -> NamedGauges {
        let mut gauges = NamedGauges::new();
        for (_, field, family, (label, value)) in GAUGES.iter().filter(|(subject, ..)| *subject == self) {
            let text = metrics.render_only(|name| name == *family);
            for line in lines(&text).filter(|line| line.label(label) == *value) {
                let fields = gauges.entry(line.label(self.label()).into_owned()).or_default();
                *fields.entry((*field).to_owned()).or_default() += line.count();
            }
        }
        gauges
    }

    /// The label with the name. A subject without one has a single row, whose name is empty.
    const fn label(self) -> &'static str {
        match self {
            Self::Proxy => "route",
            Self::Entities => "kind",
            Self::Calls => "callee",
            Self::Stores => "store",
            Self::Caches => "cache",
            Self::Pools | Self::EntityAsks => "pool",
            Self::Settings => "document",
            Self::App | Self::Data | Self::Actors => "",
        }
    }
}

pub(super) fn totals(metrics: &Metrics) -> Totals {
    let mut totals = Totals::new();
    for (subject, family, meaning) in COUNTERS {
        let text = metrics.render_only(|name| name == *family);
        for line in lines(&text) {
            let name = line.label(subject.label()).into_owned();
            meaning.add(&line, totals.entry(*subject).or_default().entry(name).or_default());
        }
    }
    totals
}

impl Meaning {
    fn add(&self, line: &MetricLine<'_>, counts: &mut Counts) {
        match self {
            Self::Requests(result) => {
                let (requests, errors, misses) = match result(line) {
                    RequestResult::Success => (line.count(), 0, 0),
                    RequestResult::Failure => (line.count(), line.count(), 0),
                    RequestResult::Miss => (line.count(), 0, line.count()),
                    RequestResult::Ignored => return,
                };
                counts.add(&Counts { requests, errors, misses, ..Counts::default() });
            }
            Self::Errors => counts.errors += line.count(),
            Self::Abandoned if line.label("cause") == "client_left" => counts.errors += line.count(),
            Self::Abandoned => {}
            Self::Durations => add_durations(line, counts),
            Self::TimedRequests => {
                add_durations(line, counts);
                counts.requests = counts.timed;
            }
        }
    }
}

fn add_durations(line: &MetricLine<'_>, counts: &mut Counts) {
    let microseconds = |seconds: f64| (seconds * 1e6).round() as u64;
    if line.metric.ends_with("_count") {
        counts.timed = line.count();
    } else if line.metric.ends_with("_sum") {
        counts.sum_us = microseconds(line.value);
    } else if let Some(bound) = line.label("le").parse::<f64>().ok().filter(|bound| bound.is_finite()) {
        counts.buckets.insert(microseconds(bound), line.count());
    }
}

fn of_http(line: &MetricLine<'_>) -> RequestResult {
    if line.label("status").starts_with('5') { RequestResult::Failure } else { RequestResult::Success }
}

fn of_data_route(line: &MetricLine<'_>) -> RequestResult {
    let route = line.label("route");
    let route = route.strip_prefix("/groups/{group}").unwrap_or(&route);
    if DATA_ROUTES.iter().any(|it| route.starts_with(it)) { of_http(line) } else { RequestResult::Ignored }
}

/// An error that the callee answered is no failure of the call.
fn of_call(line: &MetricLine<'_>) -> RequestResult {
    match &*line.label("result") {
        "ok" | "answer" | "cancelled" => RequestResult::Success,
        _ => RequestResult::Failure,
    }
}

fn of_store(line: &MetricLine<'_>) -> RequestResult {
    if line.label("outcome") == "ok" { RequestResult::Success } else { RequestResult::Failure }
}

fn of_cache(line: &MetricLine<'_>) -> RequestResult {
    if line.label("result") == "miss" { RequestResult::Miss } else { RequestResult::Success }
}
