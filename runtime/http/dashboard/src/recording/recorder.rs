//! The memory of the dashboard on one node, and the tasks that fill it. They need no majority and write nothing to the disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use synod::Node;
use synod::services::members::Cluster;
use tokio::time::{sleep, timeout};

use super::changes::ChangeDetector;
use super::events::{EventRings, ObservedEvent};
use super::latest::Latest;
use super::problems::{OpenProblem, ProblemTracker};
use super::samples::SampleRing;
use super::subjects::totals;
use super::usage::UsageRing;

/// How often the services are asked for their problems while nobody looks.
const PROBLEM_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Recorder {
    pub(crate) samples: Mutex<SampleRing>,
    pub(crate) usage: Mutex<UsageRing>,
    pub(crate) events: Mutex<EventRings>,
    pub(crate) changes: Mutex<ChangeDetector>,
    pub(crate) problems: Latest<Vec<OpenProblem>>,
    pub(crate) statuses: Latest<BTreeMap<String, Value>>,
}

impl Recorder {
    /// Records until the node ends.
    pub(crate) fn start(node: &Node, cluster: &Cluster) -> Arc<Self> {
        let recorder = Arc::new(Self {
            samples: Mutex::new(SampleRing::new(totals(node.metrics()))),
            usage: Mutex::default(),
            events: Mutex::default(),
            changes: Mutex::default(),
            problems: Latest::default(),
            statuses: Latest::default(),
        });
        cluster.spawn_task(recorder.clone().sample(cluster.clone()));
        cluster.spawn_task(recorder.clone().track_problems(cluster.clone()));
        cluster.spawn_task(recorder.clone().collect_statuses(cluster.clone()));
        recorder
    }

    /// Wakes at each whole second of the wall clock, so that the samples of all nodes cover the same seconds.
    async fn sample(self: Arc<Self>, cluster: Cluster) {
        while let Some(pause) = cluster.node().map(|node| self.sample_once(&node, &cluster)) {
            sleep(pause).await;
        }
    }

    /// Returns the time until the next sample.
    fn sample_once(&self, node: &Node, cluster: &Cluster) -> Duration {
        let now_ms = wall_ms(node);
        let (second, totals) = ((now_ms + 500) / 1000, totals(node.metrics()));
        self.samples.lock().push(second.saturating_sub(1), totals);
        self.usage.lock().read(node);
        let events = self.changes.lock().observe(now_ms, node, cluster.known_status());
        self.record(events);
        Duration::from_millis((second + 1) * 1000 - now_ms)
    }

    async fn track_problems(self: Arc<Self>, cluster: Cluster) {
        let mut tracker = ProblemTracker::default();
        loop {
            let _due = timeout(PROBLEM_INTERVAL, self.problems.wanted()).await;
            let Some(node) = cluster.node() else { return };
            let problems = node.problems().await;
            self.record(tracker.update(wall_ms(&node), problems));
            self.problems.set(tracker.open());
        }
    }

    async fn collect_statuses(self: Arc<Self>, cluster: Cluster) {
        loop {
            self.statuses.wanted().await;
            let Some(node) = cluster.node() else { return };
            self.statuses.set(node.statuses().await);
        }
    }

    fn record(&self, events: Vec<ObservedEvent>) {
        let mut rings = self.events.lock();
        events.into_iter().for_each(|event| rings.push(event));
    }
}

/// The node's clock in Unix milliseconds.
pub(crate) fn wall_ms(node: &Node) -> u64 {
    node.env().clock.wall().as_millis() as u64
}
