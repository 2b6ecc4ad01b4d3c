//! The two workers of a node's snapshots, which keep transfers and backups from waiting for a merge.
//!
//! Each job passes through the queue of transfers first, so it runs after all earlier jobs of that lane. Those overtake ordered jobs.

use std::sync::{Arc, OnceLock};

use crate::storage::worker::Worker;

/// Where a job runs.
#[derive(Clone, Copy)]
pub(crate) enum SnapshotLane {
    /// After all earlier jobs: merges, installations of shards, and removals.
    Ordered,
    /// Beside those: pieces of transfers, and snapshots of states in memory.
    Transfers,
}

pub(super) struct SnapshotWorkers {
    ordered: Arc<dyn Worker>,
    /// Without it, one worker runs both lanes.
    pub(super) transfers: OnceLock<Arc<dyn Worker>>,
}

impl SnapshotWorkers {
    pub(super) fn new(ordered: Arc<dyn Worker>) -> Arc<Self> {
        Arc::new(Self { ordered, transfers: OnceLock::new() })
    }

    pub(super) fn submit(self: &Arc<Self>, lane: SnapshotLane, job: Box<dyn FnOnce() + Send>) {
        match (self.transfers.get(), lane) {
            (None, _) => self.ordered.submit(job),
            (Some(transfers), SnapshotLane::Transfers) => transfers.submit(job),
            (Some(transfers), SnapshotLane::Ordered) => {
                // One thread drops both workers. Otherwise each could wait for the other's end.
                let workers = Arc::clone(self);
                transfers.submit(Box::new(move || workers.ordered.submit(job)));
            }
        }
    }

    /// Ends the calling job of this lane, as [`Worker::conclude_job`] does.
    pub(super) fn conclude_job(&self, lane: SnapshotLane, end: Box<dyn FnOnce() + Send>) {
        match (self.transfers.get(), lane) {
            (Some(transfers), SnapshotLane::Transfers) => transfers.conclude_job(end),
            (None, _) | (Some(_), SnapshotLane::Ordered) => self.ordered.conclude_job(end),
        }
    }
}
