//! Where the clients of one node queue, each for what they are about to do. The first one carries out the commands of all that wait, as one step.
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

use crate::redis::job::{Executed, Job};

/// Commands on so many keys are carried out as one.
const DECISIONS: usize = 400;
/// As many where they need no condition.
const OTHERS: usize = 800;
/// What has less time left is not begun.
const LEAST: Duration = Duration::from_secs(1);

/// After a rival was met, so many steps are followed by a rest.
const COURTEOUS_STEPS: u32 = 100;
/// The longest rest.
const REST: Duration = Duration::from_millis(50);

/// What became of a job, or why nothing did.
pub(crate) type Outcome = Result<Executed, KvError>;

/// The queues of one database.
#[derive(Debug)]
pub(crate) struct Lanes {
    /// Of those who read.
    pub(crate) reads: Lane,
    /// Of those who write short values, whatever the keys have.
    pub(crate) writes: Lane,
    /// Of those whose writes depend on what they read.
    pub(crate) decisions: Lane,
    /// Other nodes whose clients write the same keys.
    pub(crate) rivals: Rivals,
}

/// How a node leaves others a chance. The one that leads is the fastest to write, and would always be first.
#[derive(Debug, Default)]
pub(crate) struct Rivals(Mutex<Courtesy>);

#[derive(Debug, Default)]
struct Courtesy {
    /// After so many more steps the rivals are taken to have gone.
    steps: u32,
    rests_until: Option<Instant>,
}

/// One queue.
#[derive(Debug)]
pub(crate) struct Lane {
    /// Commands on so many keys are carried out as one.
    keys: usize,
    waiting: Mutex<VecDeque<Waiting>>,
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct Waiting {
    job: Arc<Job>,
    until: Instant,
    answer: oneshot::Sender<Outcome>,
}

impl Default for Lanes {
    fn default() -> Self {
        let lane = |keys| Lane { keys, waiting: Mutex::default(), turn: tokio::sync::Mutex::default() };
        let rivals = Rivals::default();
        Self { reads: lane(OTHERS), writes: lane(OTHERS), decisions: lane(DECISIONS), rivals }
    }
}

impl Lane {
    /// Lets a job be carried out with those of others. `carry_out` gives one outcome for each job.
    pub(crate) async fn join<F: Future<Output = Vec<Outcome>>>(
        &self,
        job: Arc<Job>,
        until: Instant,
        carry_out: impl Fn(Vec<Arc<Job>>, Instant) -> F,
    ) -> Outcome {
        let (answer, mut answered) = oneshot::channel();
        self.waiting().push_back(Waiting { job, until, answer });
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
    fn take(&self) -> Vec<Waiting> {
        let (mut waiting, mut taken, mut keys) = (self.waiting(), Vec::new(), 0);
        while let Some(next) = waiting.pop_front() {
            keys += next.job.keys();
            if !taken.is_empty() && keys > self.keys {
                waiting.push_front(next);
                break;
            }
            if next.until.saturating_duration_since(Instant::now()) < LEAST {
                let _ = next.answer.send(Err(KvError::not_executed(KvCause::Busy)));
            } else {
                taken.push(next);
            }
        }
        taken
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rivals {
    /// Another node has written first.
    pub(crate) fn met(&self) {
        self.courtesy().steps = COURTEOUS_STEPS;
    }

    /// Waits for the end of the last rest.
    pub(crate) async fn give_way(&self) {
        let rest = self.courtesy().rests_until.take();
        if let Some(end) = rest {
            tokio::time::sleep_until(end).await;
        }
    }

    /// A step has taken so long. If there are rivals, they have twice that time for one of theirs.
    pub(crate) fn rest(&self, took: Duration) {
        let mut courtesy = self.courtesy();
        if courtesy.steps > 0 {
            courtesy.steps -= 1;
            courtesy.rests_until = Some(Instant::now() + (2 * took).min(REST));
        }
    }

    fn courtesy(&self) -> MutexGuard<'_, Courtesy> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
