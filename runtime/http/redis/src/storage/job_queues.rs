//! The queues of one database for reads, writes and conditional writes. The first client in a queue runs all waiting jobs as one step.
//!
//! So a counter that many clients increment takes one commit for all of them. What makes a write safe is its condition,
//! which the map checks: other nodes have queues of their own.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use synod::services::kv::{KvCause, KvError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::storage::job::{Executed, Job};

/// Commands on so many keys are carried out as one.
const CONDITIONAL_KEYS_MAX: usize = 400;
/// As many where they need no condition.
const KEYS_MAX: usize = 800;
/// What has less time left is not begun.
const TIME_LEFT_MIN: Duration = Duration::from_secs(1);

/// Number of steps after a conflict that are followed by a pause.
const BACKOFF_STEPS: u32 = 100;
/// Maximum pause.
const BACKOFF_MAX: Duration = Duration::from_millis(50);

/// What became of a job, or why nothing did.
pub(crate) type Outcome = Result<Executed, KvError>;

/// The queues of one database.
#[derive(Debug)]
pub(crate) struct JobQueues {
    /// Of those who read.
    pub(crate) reads: JobQueue,
    /// Of those who write short values, whatever the keys have.
    pub(crate) writes: JobQueue,
    /// Of those whose writes depend on what they read.
    pub(crate) decisions: JobQueue,
    /// Other nodes whose clients write the same keys.
    pub(crate) contention: ContentionBackoff,
}

/// Pauses after conflicts, so that other nodes can write. The leader is the fastest, and would always be first.
#[derive(Debug, Default)]
pub(crate) struct ContentionBackoff(Mutex<BackoffState>);

#[derive(Debug, Default)]
struct BackoffState {
    /// Number of further steps that are followed by a pause.
    steps: u32,
    rests_until: Option<Instant>,
}

/// One queue.
#[derive(Debug)]
pub(crate) struct JobQueue {
    /// Commands on so many keys are carried out as one.
    keys: usize,
    waiting: Mutex<VecDeque<QueuedJob>>,
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct QueuedJob {
    job: Arc<Job>,
    until: Instant,
    answer: oneshot::Sender<Outcome>,
}

impl Default for JobQueues {
    fn default() -> Self {
        let queue = |keys| JobQueue { keys, waiting: Mutex::default(), turn: tokio::sync::Mutex::default() };
        let contention = ContentionBackoff::default();
        Self {
            reads: queue(KEYS_MAX),
            writes: queue(KEYS_MAX),
            decisions: queue(CONDITIONAL_KEYS_MAX),
            contention,
        }
    }
}

impl JobQueue {
    /// Lets a job be carried out with those of others. `carry_out` gives one outcome for each job.
    pub(crate) async fn join<F: Future<Output = Vec<Outcome>>>(
        &self,
        job: Arc<Job>,
        until: Instant,
        carry_out: impl Fn(Vec<Arc<Job>>, Instant) -> F,
    ) -> Outcome {
        let (answer, mut answered) = oneshot::channel();
        self.waiting().push_back(QueuedJob { job, until, answer });
        loop {
            let _turn = tokio::select! {
                biased;
                // Who carried it out has gone in the midst of it, as at the end of the node.
                outcome = &mut answered => return outcome.unwrap_or(Err(KvError::unknown(KvCause::Stopped))),
                turn = self.turn.lock() => turn,
            };
            let together = self.take();
            let Some(until) = together.iter().map(|waiting| waiting.until).min() else { continue };
            let jobs = together.iter().map(|waiting| waiting.job.clone()).collect();
            for (waiting, outcome) in together.into_iter().zip(carry_out(jobs, until).await) {
                // A client that has gone needs no answer.
                let _ = waiting.answer.send(outcome);
            }
        }
    }

    /// The next jobs that are carried out together. Those that have waited for too long are refused.
    fn take(&self) -> Vec<QueuedJob> {
        let (mut waiting, mut taken, mut keys) = (self.waiting(), Vec::new(), 0);
        while let Some(next) = waiting.pop_front() {
            keys += next.job.keys();
            if !taken.is_empty() && keys > self.keys {
                waiting.push_front(next);
                break;
            }
            if next.until.saturating_duration_since(Instant::now()) < TIME_LEFT_MIN {
                let _ = next.answer.send(Err(KvError::not_executed(KvCause::Busy)));
            } else {
                taken.push(next);
            }
        }
        taken
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<QueuedJob>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ContentionBackoff {
    /// Another node has written first.
    pub(crate) fn note_conflict(&self) {
        self.state().steps = BACKOFF_STEPS;
    }

    /// Waits for the end of the last pause.
    pub(crate) async fn wait(&self) {
        let rest = self.state().rests_until.take();
        if let Some(end) = rest {
            tokio::time::sleep_until(end).await;
        }
    }

    /// A step has taken so long. After a conflict, other nodes get twice that time for one of theirs.
    pub(crate) fn rest(&self, took: Duration) {
        let mut state = self.state();
        if state.steps > 0 {
            state.steps -= 1;
            state.rests_until = Some(Instant::now() + (2 * took).min(BACKOFF_MAX));
        }
    }

    fn state(&self) -> MutexGuard<'_, BackoffState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
