//! The resources that the workflows of one kind share on a host: permits for calls, memory for waiting functions, and the count of failures.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Semaphore;

use crate::services::entities::workflows::name::WorkflowName;
use crate::telemetry::Counter;

/// About how much memory the functions take that stay in memory while they wait.
const CACHE_BYTES: usize = 16 << 20;

pub(crate) struct KindResources {
    pub(super) calls: Arc<Semaphore>,
    /// A permit for each byte.
    pub(super) cache: Arc<Semaphore>,
    failures: Counter,
    /// The second in which a failure was last logged.
    logged_at: AtomicU64,
}

impl KindResources {
    pub(crate) fn new(calls_max: usize, failures: Counter) -> Arc<Self> {
        let [calls, cache] = [calls_max, CACHE_BYTES].map(|permits| Arc::new(Semaphore::new(permits)));
        Arc::new(Self { calls, cache, failures, logged_at: u64::MAX.into() })
    }

    /// Counts a failed attempt, and logs at most one a second.
    pub(super) fn count_failure(
        &self,
        name: &WorkflowName,
        step: &str,
        attempt: u32,
        reason: &str,
        now_ms: u64,
    ) {
        let (total, second) = (self.failures.inc() + 1, now_ms / 1_000);
        if self.logged_at.swap(second, Ordering::Relaxed) != second {
            let (entity, id) = (name.entity(), name.id());
            tracing::warn!(
                entity,
                id,
                step,
                attempt,
                reason,
                total,
                "an attempt of a workflow's step failed"
            );
        }
    }
}
