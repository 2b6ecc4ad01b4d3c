//! The metrics of routes. Their labels are names from the document and fixed words, never a part of a request.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::Node;
use synod::internal::actors::actor::counted_address;
use synod::internal::telemetry::HistogramFamily;
use synod::telemetry::{Counter, CounterFamily, Histogram, Labels};
use synod_http::internal::{FailingRoutes, RequestLoad};
use tokio::time::Instant;

use crate::document::route::ProxyRoute;
use crate::document::target::RouteTarget;

/// The label of requests that match no route. No route can have this name.
pub(super) const NO_ROUTE: &str = "(none)";
const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const TARGET_CHARS_MAX: usize = 200;
const BOUNDS_SECONDS: [f64; 9] = [0.001, 0.005, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 30.0];
/// A request has failed if its client leaves after waiting so long.
const ABANDONED_AFTER: Duration = Duration::from_millis(500);

/// The families of one node, and the series of its present routes.
pub(super) struct RouteFamilies {
    failures: Arc<FailingRoutes>,
    load: Arc<RequestLoad>,
    requests: CounterFamily,
    errors: CounterFamily,
    durations: HistogramFamily,
    routes: BTreeMap<String, Arc<RouteMetrics>>,
    by_target: CounterFamily,
    /// The labels of the series in `by_target`.
    target_series: BTreeSet<Labels>,
}

/// The requests of one target by class of status, so that an operator can compare a canary with the others.
pub(super) struct TargetMetrics([Counter; CLASSES.len()]);

/// The series of one route. They go on through a change of the document.
pub(super) struct RouteMetrics {
    name: String,
    failures: Arc<FailingRoutes>,
    load: Arc<RequestLoad>,
    requests: [Counter; CLASSES.len()],
    duration: Histogram,
    errors: CounterFamily,
    causes: Mutex<BTreeMap<&'static str, Counter>>,
}

impl RouteFamilies {
    pub(super) fn register(node: &Node) -> Self {
        let metrics = node.metrics();
        Self {
            failures: FailingRoutes::start(node, "the API gateway"),
            load: RequestLoad::start(node, "gateway"),
            requests: metrics.counters("synod_proxy_requests", "Requests by route and class of status"),
            errors: metrics
                .counters("synod_proxy_errors", "Errors that the gateway answered, by route and cause"),
            durations: metrics.histograms(
                "synod_proxy_duration_seconds",
                "Time until the answer begins",
                || Histogram::new(BOUNDS_SECONDS),
            ),
            routes: BTreeMap::new(),
            by_target: metrics.counters(
                "synod_proxy_target_requests",
                "Requests of routes with several targets, by target and class of status",
            ),
            target_series: BTreeSet::new(),
        }
    }

    pub(super) fn of(&mut self, route: &str) -> Arc<RouteMetrics> {
        let new = || RouteMetrics {
            name: route.to_owned(),
            failures: self.failures.clone(),
            load: self.load.clone(),
            requests: CLASSES.map(|class| self.requests.get_or_create_owned(&labels(route, "status", class))),
            duration: self.durations.get_or_create_owned(&vec![("route", route.to_owned())]),
            errors: self.errors.clone(),
            causes: Mutex::default(),
        };
        self.routes.entry(route.to_owned()).or_insert_with(|| Arc::new(new())).clone()
    }

    /// The series of each route's targets, or none if it has only one. Removes those of all other targets.
    pub(super) fn of_targets(&mut self, routes: &[ProxyRoute]) -> Vec<Vec<TargetMetrics>> {
        let mut kept = BTreeSet::new();
        let mut series = |route: &str, target: &str, class| {
            let mut labels = labels(route, "status", class);
            labels.insert(1, ("target", target_label(target)));
            let counter = self.by_target.get_or_create_owned(&labels);
            kept.insert(labels);
            counter
        };
        let of_route = |route: &ProxyRoute| {
            let targets = route.targets.iter().filter(|_| route.targets.len() > 1).zip(1..);
            targets
                .map(|(it, number)| target_name(&it.target, number))
                .map(|target| TargetMetrics(CLASSES.map(|class| series(&route.name, &target, class))))
                .collect()
        };
        let all = routes.iter().map(of_route).collect();
        for labels in self.target_series.difference(&kept) {
            self.by_target.remove(labels);
        }
        self.target_series = kept;
        all
    }

    /// Removes the series of all other routes.
    pub(super) fn keep_only(&mut self, is_kept: impl Fn(&str) -> bool) {
        for (route, series) in self.routes.extract_if(.., |route, _| route != NO_ROUTE && !is_kept(route)) {
            for class in CLASSES {
                self.requests.remove(&labels(&route, "status", class));
            }
            for cause in series.causes.lock().keys() {
                self.errors.remove(&labels(&route, "cause", cause));
            }
            self.durations.remove(&vec![("route", route)]);
        }
    }
}

impl RouteMetrics {
    /// Counts a request for `synod top`.
    pub(super) fn profile(
        &self,
        status: u16,
        began: Instant,
        time: Duration,
        client: Option<&str>,
        address: IpAddr,
    ) {
        if let Some(sample) = self.load.sample(began, time, status) {
            self.load.record(sample, &self.name, client.unwrap_or(&counted_address(address).to_string()));
        }
    }

    /// `cause` is that of an error which the gateway answered itself.
    pub(super) fn record(&self, status: u16, cause: Option<&'static str>, time: Duration) {
        self.requests[class_of(status)].inc();
        self.duration.observe(time.as_secs_f64());
        if status >= 500 || (cause == Some("client_left") && time >= ABANDONED_AFTER) {
            self.failures
                .failed(&self.name, &format!("status {status}, {}", cause.unwrap_or("from the instance")));
        } else if cause.is_none() {
            self.failures.succeeded(|| &self.name);
        }
        if let Some(cause) = cause {
            let new = || self.errors.get_or_create_owned(&labels(&self.name, "cause", cause));
            self.causes.lock().entry(cause).or_insert_with(new).inc();
        }
    }
}

impl TargetMetrics {
    pub(super) fn record(&self, status: u16) {
        self.0[class_of(status)].inc();
    }
}

fn class_of(status: u16) -> usize {
    usize::from(status / 100).clamp(1, CLASSES.len()) - 1
}

/// Clients that may not read the routes read the metrics, so fixed addresses appear as the number of their target.
fn target_name(target: &RouteTarget, number: usize) -> String {
    match target {
        RouteTarget::Http(http) if http.service.is_none() => format!("addresses {number}"),
        RouteTarget::Answer(_)
        | RouteTarget::File(_)
        | RouteTarget::SignIn
        | RouteTarget::OpenApi(_)
        | RouteTarget::LiveReads => {
            format!("answer {number}")
        }
        RouteTarget::Http(_) | RouteTarget::Actor(_) | RouteTarget::Entity(_) | RouteTarget::Index(_) => {
            target.to_string()
        }
    }
}

/// A tag may be any text, and labels are not escaped.
fn target_label(target: &str) -> String {
    let safe = |letter: char| if letter.is_control() || matches!(letter, '"' | '\\') { '_' } else { letter };
    target.chars().take(TARGET_CHARS_MAX).map(safe).collect()
}

fn labels(route: &str, name: &'static str, word: &str) -> Labels {
    vec![("route", route.to_owned()), (name, word.to_owned())]
}
