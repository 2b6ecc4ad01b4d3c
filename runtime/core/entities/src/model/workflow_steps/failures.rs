//! Counts the failed attempts of one kind's steps on a host, and remembers the steps that keep failing.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::entity_name::id_of;
use synod_cluster::limits::WaitNotice;
use synod_telemetry::Counter;
use tokio::time::Instant;

use crate::model::workflow_steps::name::WorkflowName;

/// A step keeps failing from this failed attempt on. By default it comes after about five seconds.
const REPORTED_ATTEMPT_MIN: u32 = 8;
/// How long a failed attempt is reported. By default the next one comes within a minute.
const REPORTED_FOR: Duration = Duration::from_secs(70);
/// Maximum number of steps that are problems, and of those that are notes.
const REPORTED_MAX: usize = 8;

pub(crate) struct StepFailures {
    count: Counter,
    /// The second in which a failure was last logged.
    logged_at: AtomicU64,
    /// At most one for each placement key and type of workflow, so that no tenant hides the others.
    failing: Mutex<Vec<FailingStep>>,
}

pub(crate) struct FailedAttempt<'a> {
    pub(crate) name: &'a WorkflowName,
    pub(crate) workflow: &'a str,
    pub(crate) step: &'a str,
    /// From 1 on.
    pub(crate) number: u32,
    pub(crate) reason: &'a str,
    pub(crate) notice: WaitNotice,
}

struct FailingStep {
    name: WorkflowName,
    workflow: String,
    notice: WaitNotice,
    at: Instant,
    text: String,
}

impl StepFailures {
    pub(super) fn new(count: Counter) -> Self {
        Self { count, logged_at: u64::MAX.into(), failing: Mutex::default() }
    }

    /// Counts a failed attempt, and logs at most one a second.
    pub(crate) fn add(&self, failed: &FailedAttempt<'_>, now_ms: u64) {
        let FailedAttempt { name, step, number: attempt, reason, .. } = *failed;
        if attempt >= REPORTED_ATTEMPT_MIN {
            self.remember(failed);
        }
        let (total, second) = (self.count.inc() + 1, now_ms / 1_000);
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

    pub(super) fn findings(&self, notice: WaitNotice) -> Vec<String> {
        let failing = self.failing.lock();
        let recent = failing.iter().filter(|it| it.notice == notice && it.at.elapsed() < REPORTED_FOR);
        recent.map(|it| it.text.clone()).collect()
    }

    fn remember(&self, failed: &FailedAttempt<'_>) {
        let FailedAttempt { name, workflow, step, reason, notice, .. } = *failed;
        let mut failing = self.failing.lock();
        let is_replaced = |it: &FailingStep| {
            (it.notice, &*it.workflow, it.name.placement_key()) == (notice, workflow, name.placement_key())
        };
        failing.retain(|it| it.at.elapsed() < REPORTED_FOR && !is_replaced(it));
        if failing.iter().filter(|it| it.notice == notice).count() >= REPORTED_MAX {
            return;
        }
        let (kind, id, reason) =
            (name.kind(), format!("{:.200}", id_of(name.entity())), format!("{reason:.200}"));
        let text = format!("the step {step:?} of the entity {kind} {id:?} keeps failing with {reason:?}");
        let workflow = workflow.to_owned();
        failing.push(FailingStep { name: name.clone(), workflow, notice, at: Instant::now(), text });
    }
}
