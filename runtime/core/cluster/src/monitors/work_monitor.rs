//! Watches work that no caller waits for: scheduled jobs, singletons and queues.
//!
//! Each piece of work judges itself. Its problem appears in `synod status`, once in the log, and in a gauge.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_telemetry::{Gauge, GaugeFamily};
use tokio::time::{Instant, sleep};

use crate::node::{Node, Problem, Service};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Waiting messages are a problem if none of them is handled for this long.
pub(crate) const STALL_TIME: Duration = Duration::from_secs(60);

/// Work that reports its own health.
pub(crate) trait WatchedWork: Send + Sync {
    /// What is wrong, and what to do. The text stays the same while the cause does, and has no data of the program.
    fn problem(&self, now: Instant) -> Option<String>;
}

/// The watched work of one node.
pub struct WorkMonitor {
    system: ActorSystem,
    gauges: GaugeFamily,
    entries: Mutex<Vec<WorkEntry>>,
}

struct WorkEntry {
    service: &'static str,
    name: String,
    work: Arc<dyn WatchedWork>,
    gauge: Gauge,
    /// The last result of [`WatchedWork::problem`].
    problem: Option<String>,
}

/// Measures for how long a count of handled messages has stood still.
#[derive(Default)]
pub(crate) struct StallTimer(Option<(u64, Instant)>);

impl WorkMonitor {
    pub fn start(system: &ActorSystem) -> Arc<Self> {
        let help =
            "Whether a job, singleton or queue hangs, keeps failing or is overdue, by service and name";
        let gauges = system.metrics().gauges("synod_work_failing", help);
        Arc::new(Self { system: system.clone(), gauges, entries: Mutex::default() })
    }

    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.service().expect("every node starts with this service")
    }

    /// Watches the work until the node ends. Returns `false` and does nothing if the service has work of this name.
    pub(crate) fn watch(
        self: &Arc<Self>,
        service: &'static str,
        name: &str,
        work: Arc<dyn WatchedWork>,
    ) -> bool {
        let mut entries = self.entries.lock();
        if entries.iter().any(|entry| entry.service == service && entry.name == name) {
            return false;
        }
        if entries.is_empty() {
            self.system.core.run(0, poll(Arc::downgrade(self)));
        }
        let gauge = self
            .gauges
            .get_or_create_owned(&vec![("service", service.to_owned()), ("name", name.to_owned())]);
        entries.push(WorkEntry { service, name: name.to_owned(), work, gauge, problem: None });
        true
    }

    fn examine(&self) -> Vec<Problem> {
        let node = self.system.name();
        let mut problems = Vec::new();
        for WorkEntry { service, name, work, gauge, problem } in self.entries.lock().iter_mut() {
            let earlier = std::mem::replace(problem, work.problem(Instant::now()));
            gauge.set(problem.is_some().into());
            match problem {
                _ if *problem == earlier => {}
                Some(text) => tracing::warn!(%node, "{text}"),
                None => {
                    tracing::info!(%node, service = *service, name = name.as_str(), "the problem has ended")
                }
            }
            problems.extend(problem.as_deref().map(|text| Problem::new(*service, text)));
        }
        problems
    }
}

impl Service for WorkMonitor {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(self.examine()))
    }

    fn end(&self) {
        self.entries.lock().clear();
    }
}

async fn poll(monitor: Weak<WorkMonitor>) {
    while monitor.upgrade().map(|monitor| monitor.examine()).is_some() {
        sleep(POLL_INTERVAL).await;
    }
}

impl StallTimer {
    /// For how long `handled` has had its value. It is `None` while there is nothing to do.
    pub(crate) fn observe(&mut self, handled: Option<u64>, now: Instant) -> Duration {
        if self.0.map(|(count, _)| count) != handled {
            self.0 = handled.map(|count| (count, now));
        }
        self.0.map_or(Duration::ZERO, |(_, since)| now - since)
    }
}
