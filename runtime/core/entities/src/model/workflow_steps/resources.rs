//! The resources that the workflows of one kind share on a host: permits for calls, memory for waiting functions, and the count of failures.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_actors::actor::ShareCounter;
use synod_cluster::node::{Problem, ProblemKind, Service};
use synod_telemetry::Counter;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::model::workflow_steps::name::WorkflowName;

/// About how much memory the functions take that stay in memory while they wait.
const CACHE_BYTES: usize = 16 << 20;
/// A step is a problem from this failed attempt on. By default it comes after about five seconds.
const REPORTED_ATTEMPT_MIN: u32 = 8;
/// How long a failed attempt is a problem. By default the next one comes within a minute.
const REPORTED_FOR: Duration = Duration::from_secs(70);

/// Reports the kinds of one pool whose steps keep failing.
pub(crate) struct FailingSteps(pub(crate) Vec<(String, Arc<KindResources>)>);

pub(crate) struct KindResources {
    pub(crate) calls: Arc<Semaphore>,
    /// A permit for each byte.
    pub(crate) cache: Arc<Semaphore>,
    /// The workflows that each caller has started, and that have stayed in memory since.
    pub(crate) running: ShareCounter,
    failures: Counter,
    /// The second in which a failure was last logged.
    logged_at: AtomicU64,
    /// The time, step and reason of the last failure that is a problem.
    failing: Mutex<Option<(Instant, String, String)>>,
}

impl Service for FailingSteps {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(self.0.iter().filter_map(|(kind, resources)| resources.problem(kind)).collect()))
    }
}

impl KindResources {
    pub(crate) fn new(calls_max: usize, failures: Counter) -> Arc<Self> {
        let [calls, cache] = [calls_max, CACHE_BYTES].map(|permits| Arc::new(Semaphore::new(permits)));
        let (running, failing) = Default::default();
        Arc::new(Self { calls, cache, running, failures, logged_at: u64::MAX.into(), failing })
    }

    fn problem(&self, kind: &str) -> Option<Problem> {
        let (_, step, reason) = self.failing.lock().clone().filter(|(at, ..)| at.elapsed() < REPORTED_FOR)?;
        let text = format!(
            "the step {step:?} of the kind {kind} keeps failing with {reason:?}: check what it calls"
        );
        Some(Problem::new("workflows", text).of_kind(ProblemKind::FailingSteps))
    }

    /// Counts a failed attempt, and logs at most one a second.
    pub(crate) fn count_failure(
        &self,
        name: &WorkflowName,
        step: &str,
        attempt: u32,
        reason: &str,
        now_ms: u64,
    ) {
        if attempt >= REPORTED_ATTEMPT_MIN {
            *self.failing.lock() = Some((Instant::now(), step.to_owned(), format!("{reason:.200}")));
        }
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
