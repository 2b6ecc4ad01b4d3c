//! The metrics of a sidecar, and the counts that it reports for the dashboard.
//!
//! The receiving sidecar counts a request. The calling one counts only those that got no answer from a sidecar.

use std::array::from_fn;
use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use synod::telemetry::{Counter, CounterFamily, Gauge, Histogram, Metrics};

use crate::mesh::messages::CallCounts;

/// Maximum number of callers that are counted.
const PEERS_MAX: usize = 1_000;
const BOUNDS_SECONDS: [f64; 9] = [0.001, 0.005, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 30.0];

pub(super) struct SidecarMetrics {
    pub(super) all: Metrics,
    pub(super) rules_version: Gauge,
    pub(super) expiry: Gauge,
    pub(super) connected: Gauge,
    pub(super) healthy: Gauge,
    service: String,
    requests: CounterFamily,
    duration: Histogram,
    callers: Mutex<BTreeMap<String, PairCounters>>,
    callees: Mutex<BTreeMap<String, PairCounters>>,
}

/// In the order of the fields of [`CallCounts`].
#[derive(Clone, Copy)]
pub(super) enum RequestResult {
    Ok,
    Failed,
    Denied,
}

struct PairCounters {
    counters: [Counter; 3],
    unreported: [u64; 3],
}

impl SidecarMetrics {
    pub(super) fn register(metrics: &Metrics, service: &str) -> Self {
        Self {
            all: metrics.clone(),
            rules_version: metrics
                .gauge("synod_mesh_rules_version", "Version of the rules in force at a sidecar"),
            expiry: metrics.gauge(
                "synod_mesh_certificate_expiry_seconds",
                "Unix time at which a sidecar's certificate ends",
            ),
            connected: metrics
                .gauge("synod_mesh_connected", "1 while a sidecar gets rules and instances from a node"),
            healthy: metrics
                .gauge("synod_mesh_program_healthy", "1 while a sidecar's program passes its check"),
            service: service.to_owned(),
            requests: metrics
                .counters("synod_mesh_requests", "Requests between services, by caller, callee and result"),
            duration: metrics.histogram(
                "synod_mesh_duration_seconds",
                "Time until a sidecar begins its answer to a caller",
                &BOUNDS_SECONDS,
            ),
            callers: Mutex::default(),
            callees: Mutex::default(),
        }
    }

    pub(super) fn count_received(&self, from: &str, result: RequestResult, time: Duration) {
        self.duration.observe(time.as_secs_f64());
        self.count(&mut self.callers.lock(), from, [from, &self.service], result);
    }

    pub(super) fn count_unanswered(&self, to: &str) {
        self.count(&mut self.callees.lock(), to, [&self.service, to], RequestResult::Failed);
    }

    pub(super) fn take_unreported(&self) -> Vec<CallCounts> {
        let mut calls = Vec::new();
        let mut take = |from: &String, to: &String, pair: &mut PairCounters| {
            if pair.unreported != [0; 3] {
                calls.push(CallCounts::new(from.clone(), to.clone(), std::mem::take(&mut pair.unreported)));
            }
        };
        self.callers.lock().iter_mut().for_each(|(from, pair)| take(from, &self.service, pair));
        self.callees.lock().iter_mut().for_each(|(to, pair)| take(&self.service, to, pair));
        calls
    }

    fn count(
        &self,
        peers: &mut BTreeMap<String, PairCounters>,
        peer: &str,
        [from, to]: [&str; 2],
        result: RequestResult,
    ) {
        if peers.len() < PEERS_MAX && !peers.contains_key(peer) {
            let counter = |kind: usize| {
                let labels = [("from", from), ("to", to), ("result", ["ok", "failed", "denied"][kind])];
                self.requests
                    .get_or_create_owned(&labels.map(|(name, value)| (name, value.to_owned())).to_vec())
            };
            peers.insert(peer.to_owned(), PairCounters { counters: from_fn(counter), unreported: [0; 3] });
        }
        if let Some(pair) = peers.get_mut(peer) {
            pair.counters[result as usize].inc();
            pair.unreported[result as usize] += 1;
        }
    }
}
