//! The jobs that have a task on this host or have finished with failures, with their status and metrics.

use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_actors::entity_name::EntityName;
use synod_cluster::node::{Node, Service};
use synod_telemetry::{CounterFamily, Gauge};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use crate::features::jobs::progress::{JobProgress, JobState};

/// The entity of a job, and the token of its owner.
pub(super) type JobTenure = (EntityName, u64);

/// Among the settings of each pool with jobs.
pub(super) struct RunningJobs {
    jobs: Mutex<BTreeMap<JobTenure, JobProgress>>,
    /// Finished jobs with failures, each with the end of its report.
    failed: Mutex<BTreeMap<EntityName, (JobProgress, Instant)>>,
    starts: UnboundedSender<JobTenure>,
    remaining: Gauge,
    delayed: Gauge,
    pub(super) visits: CounterFamily,
}

impl RunningJobs {
    pub(super) fn new(node: &Node, starts: UnboundedSender<JobTenure>) -> Self {
        let metrics = node.metrics();
        Self {
            jobs: Mutex::default(),
            failed: Mutex::default(),
            starts,
            remaining: metrics.gauge(
                "synod_job_remaining_entities",
                "Entities that the jobs of this host have yet to visit",
            ),
            delayed: metrics.gauge(
                "synod_jobs_delayed",
                "Jobs of this host that wait for a rollout, a shard or an index",
            ),
            visits: metrics.counters(
                "synod_job_visits",
                "Entities that the jobs of this host visited, by kind and outcome",
            ),
        }
    }

    /// Starts a task, unless this tenure has one.
    pub(super) fn ensure_task(&self, tenure: JobTenure, progress: &JobProgress) {
        self.jobs.lock().entry(tenure.clone()).or_insert_with(|| {
            _ = self.starts.send(tenure);
            progress.clone()
        });
    }

    /// Keeps a finished job in the status for this period.
    pub(super) fn report_failed(&self, name: EntityName, progress: JobProgress, period: Duration) {
        let (mut failed, now) = (self.failed.lock(), Instant::now());
        failed.retain(|_, (_, until)| *until > now);
        failed.insert(name, (progress, now + period));
    }

    /// `None` says that the task has ended.
    pub(super) fn report(&self, tenure: &JobTenure, progress: Option<&JobProgress>) {
        let mut jobs = self.jobs.lock();
        match progress {
            Some(progress) => jobs.insert(tenure.clone(), progress.clone()),
            None => jobs.remove(tenure),
        };
        self.remaining.set(jobs.values().map(|it| it.total.saturating_sub(it.done())).sum::<u64>() as i64);
        self.delayed.set(jobs.values().filter(|it| it.delay.is_some()).count() as i64);
    }
}

impl Service for RunningJobs {
    /// Names no visited entity, because reading the status needs no right to see ids.
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let mut status = Value::Null;
        let (jobs, failed, now) = (self.jobs.lock(), self.failed.lock(), Instant::now());
        let recent = failed.iter().filter(|(_, (_, until))| *until > now).map(|(name, (it, _))| (name, it));
        for (name, it) in recent.chain(jobs.iter().map(|((name, _), it)| (name, it))) {
            status[&**name] =
                json!({ "done": it.done(), "total": it.total, "failed": it.failed, "delay": it.delay });
            status[&**name]["finished"] = Value::Bool(it.state == JobState::Finished);
        }
        Box::pin(ready((!status.is_null()).then_some(("jobs", status))))
    }
}
