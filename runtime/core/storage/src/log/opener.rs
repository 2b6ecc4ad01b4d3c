//! Opens a log, or replaces one that cannot be opened. Blocking.

use std::sync::Arc;

use synod_telemetry::Metrics;

use crate::disk::Disk;
use crate::log::counters::LogCounters;
use crate::log::fault::OpenError;
use crate::log::handle::Log;
use crate::log::startup::open::{LogCheck, claim, open};
use crate::log::startup::repair::{Beside, replace};
use crate::log_options::{LogOptions, OpenReport, SetAside};
use crate::worker::Worker;

/// Where a log is, and how it is to be opened.
pub(crate) struct LogOpener {
    disk: Arc<dyn Disk>,
    worker: Arc<dyn Worker>,
    options: LogOptions,
    seed: u64,
    counters: LogCounters,
}

impl LogOpener {
    /// A log below `log/` of the disk, whose jobs `worker` runs. `seed` names a log that is made.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        worker: Arc<dyn Worker>,
        options: LogOptions,
        seed: u64,
        metrics: &Metrics,
    ) -> Self {
        Self { disk, worker, options, seed, counters: LogCounters::new(metrics) }
    }

    /// Claims the disk for this process.
    pub(crate) fn claim(&self) -> Result<(), OpenError> {
        claim(&*self.disk)
    }

    /// Opens the log, or makes it.
    pub(crate) fn open(&self) -> Result<(Log, OpenReport), OpenError> {
        self.open_if(&|_| Ok(()))
    }

    /// The same, unless `check` refuses the log that is there.
    pub(crate) fn open_if(&self, check: LogCheck<'_>) -> Result<(Log, OpenReport), OpenError> {
        let opened = open(&self.disk, self.options.clone(), self.seed, &self.counters, check)?;
        Ok(Log::new(Arc::clone(&self.worker), opened))
    }

    /// Puts a new log in the place of the one of the claimed disk, which is not open. `reason` says
    /// why.
    pub(crate) fn replace(&self, beside: &Beside, reason: String) -> Result<SetAside, OpenError> {
        let damage = reason.clone();
        replace(&self.disk, &self.options, self.seed, &self.counters, beside, reason)
            .map_err(|error| OpenError::NotRepaired { damage, reason: error.to_string() })
    }
}

impl Log {
    /// Opens the log below `log/` of the disk, or makes it, in a job of `worker`; `done` runs there. `seed` names a log that
    /// is made.
    ///
    /// # Errors
    /// [`OpenError`] is given to `done`; the disk is as it was then.
    pub fn open(
        disk: Arc<dyn Disk>,
        worker: Arc<dyn Worker>,
        options: LogOptions,
        seed: u64,
        metrics: &Metrics,
        done: impl FnOnce(Result<(Self, OpenReport), OpenError>) + Send + 'static,
    ) {
        let opening = LogOpener::new(disk, Arc::clone(&worker), options, seed, metrics);
        worker.submit(Box::new(move || done(opening.open())));
    }
}
