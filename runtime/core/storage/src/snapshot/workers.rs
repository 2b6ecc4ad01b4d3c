//! The workers of a node's snapshots, which keep flushes, transfers and backups from waiting for a merge.
//!
//! An ordered job passes through the queues of transfers and flushes first, so it runs after their earlier jobs. Those overtake ordered jobs.

use std::sync::{Arc, OnceLock, Weak};

use crate::snapshot::job_throttle::{JobPauses, JobThrottle};
use crate::worker::Worker;

/// The names of the workers for flushes, merges and small merges.
pub(super) const RUN_WORKERS: [&str; 3] = ["flushes", "merges", "small-merges"];

/// Where a job runs.
#[derive(Clone, Copy)]
pub enum SnapshotLane {
    /// After all earlier jobs but merges: whole snapshots, installations of shards, and removals.
    Ordered,
    /// Beside those: pieces of transfers, and snapshots of states in memory.
    Transfers,
    /// Runs of changes.
    Flushes,
    /// Merges of runs. No other job waits for them.
    Merges,
    /// Those that must not wait for a long one.
    SmallMerges,
}

pub(super) struct SnapshotWorkers {
    ordered: Arc<dyn Worker>,
    /// The ordered worker runs the lanes that have none.
    pub(super) transfers: OnceLock<Arc<dyn Worker>>,
    pub(super) runs: OnceLock<[Arc<dyn Worker>; 3]>,
    /// For flushes, and for merges.
    pub(super) pauses: [Arc<JobPauses>; 2],
    /// Each job that waits in the queue of flushes holds a clone.
    flush_queue: Arc<()>,
}

impl SnapshotWorkers {
    pub(super) fn new(ordered: Arc<dyn Worker>) -> Arc<Self> {
        let (transfers, runs, pauses, flush_queue) = Default::default();
        Arc::new(Self { ordered, transfers, runs, pauses, flush_queue })
    }

    pub(super) fn submit(self: &Arc<Self>, lane: SnapshotLane, job: Box<dyn FnOnce() + Send>) {
        match self.own_worker(lane) {
            Some(worker) => worker.submit(self.counted(lane, job)),
            None => self.submit_behind(&[SnapshotLane::Transfers, SnapshotLane::Flushes], job),
        }
    }

    /// Ends the calling job of this lane, as [`Worker::conclude_job`] does.
    pub(super) fn conclude_job(&self, lane: SnapshotLane, end: Box<dyn FnOnce() + Send>) {
        self.own_worker(lane).unwrap_or(&self.ordered).conclude_job(end);
    }

    /// The lane in which a job would run now. Its end has to be in the same one.
    pub(super) fn present_lane(&self, lane: SnapshotLane) -> SnapshotLane {
        if self.own_worker(lane).is_some() { lane } else { SnapshotLane::Ordered }
    }

    /// For a job that runs in this lane.
    pub(super) fn throttle(&self, lane: SnapshotLane) -> JobThrottle {
        let [flushes, merges] = self.pauses.clone();
        match lane {
            SnapshotLane::Ordered | SnapshotLane::Transfers => JobThrottle::default(),
            SnapshotLane::Flushes => JobThrottle::new(flushes, Arc::downgrade(&self.flush_queue)),
            SnapshotLane::Merges | SnapshotLane::SmallMerges => JobThrottle::new(merges, Weak::new()),
        }
    }

    /// Keeps a flush from pausing while this job waits for it.
    fn counted(&self, lane: SnapshotLane, job: Box<dyn FnOnce() + Send>) -> Box<dyn FnOnce() + Send> {
        let waiting = matches!(lane, SnapshotLane::Flushes).then(|| Arc::clone(&self.flush_queue));
        Box::new(move || {
            drop(waiting);
            job();
        })
    }

    fn submit_behind(self: &Arc<Self>, lanes: &'static [SnapshotLane], job: Box<dyn FnOnce() + Send>) {
        let Some((lane, further)) = lanes.split_first() else { return self.ordered.submit(job) };
        let Some(worker) = self.own_worker(*lane) else { return self.submit_behind(further, job) };
        // One thread drops all workers. Otherwise two could wait for each other's end.
        let workers = Arc::clone(self);
        worker.submit(self.counted(*lane, Box::new(move || workers.submit_behind(further, job))));
    }

    fn own_worker(&self, lane: SnapshotLane) -> Option<&Arc<dyn Worker>> {
        match lane {
            SnapshotLane::Ordered => None,
            SnapshotLane::Transfers => self.transfers.get(),
            SnapshotLane::Flushes => Some(&self.runs.get()?[0]),
            SnapshotLane::Merges => Some(&self.runs.get()?[1]),
            SnapshotLane::SmallMerges => Some(&self.runs.get()?[2]),
        }
    }
}
