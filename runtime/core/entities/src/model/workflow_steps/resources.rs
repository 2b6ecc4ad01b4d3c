//! The resources that the workflows of one kind share on a host: permits for calls, memory for waiting functions, and their recent failures.

use std::sync::Arc;

use synod_actors::actor::ShareCounter;
use synod_cluster::limits::WaitNotice;
use synod_telemetry::Counter;
use tokio::sync::Semaphore;

use crate::model::workflow_steps::failures::StepFailures;
use crate::model::workflow_steps::host_permits::HostPermits;

/// About how much memory the functions take that stay in memory while they wait.
const CACHE_BYTES: usize = 16 << 20;

pub(crate) struct KindResources {
    pub(crate) calls: Arc<HostPermits>,
    /// A permit for each byte.
    pub(crate) cache: Arc<Semaphore>,
    /// The workflows that each caller has started, and that have stayed in memory or parked since.
    pub(crate) running: ShareCounter,
    pub(crate) failures: StepFailures,
}

impl KindResources {
    pub(crate) fn new(calls_max: usize, failures: Counter) -> Arc<Self> {
        Arc::new(Self {
            calls: HostPermits::new(calls_max),
            cache: Arc::new(Semaphore::new(CACHE_BYTES)),
            running: ShareCounter::default(),
            failures: StepFailures::new(failures),
        })
    }

    /// The sentences for `status` about steps that keep failing and calls that wait long.
    pub(crate) fn findings(&self, notice: WaitNotice) -> Vec<String> {
        [self.failures.findings(notice), self.calls.long_waits(notice)].concat()
    }
}
