//! Clients of one node that read and then write the same key of a cache. The first one carries out the jobs of all that wait.
//!
//! So a busy counter takes one exchange with its owner for many increments. Unlike in `job_queues`, other keys do not share the step.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use crate::protocol::refusal::Refusal;
use crate::storage::job::{Executed, Job};

/// Keys share so many queues.
const QUEUES: usize = 1_024;
/// Maximum number of jobs in one step.
const JOBS_MAX: usize = 64;

type Queued = (String, Job, oneshot::Sender<Result<Executed, Refusal>>);

/// The queues of one cache.
pub(crate) struct KeyQueues {
    queues: Vec<KeyQueue>,
    hasher: RandomState,
}

#[derive(Default)]
struct KeyQueue {
    waiting: Mutex<Vec<Queued>>,
    turn: tokio::sync::Mutex<()>,
}

impl Default for KeyQueues {
    fn default() -> Self {
        Self { queues: (0..QUEUES).map(|_| KeyQueue::default()).collect(), hasher: RandomState::new() }
    }
}

impl KeyQueues {
    /// Has a job carried out together with others on its key. `carry_out` returns one result for each job.
    pub(crate) async fn join<F: Future<Output = Result<Vec<Executed>, Refusal>>>(
        &self,
        key: String,
        job: Job,
        carry_out: impl Fn(Vec<Job>) -> F,
    ) -> Result<Executed, Refusal> {
        const STOPPED: Refusal = Refusal::of("UNKNOWN the write may have taken effect: the node stops");
        let queue = &self.queues[self.hasher.hash_one(&key) as usize % QUEUES];
        let (answer, mut answered) = oneshot::channel();
        queue.waiting().push((key.clone(), job, answer));
        loop {
            let _turn = tokio::select! {
                biased;
                outcome = &mut answered => return outcome.unwrap_or(Err(STOPPED)),
                turn = queue.turn.lock() => turn,
            };
            let (jobs, answers): (Vec<_>, Vec<_>) = queue
                .waiting()
                .extract_if(.., |(other, ..)| *other == key)
                .take(JOBS_MAX)
                .map(|(_, job, answer)| (job, answer))
                .unzip();
            if jobs.is_empty() {
                continue;
            }
            let outcomes = match carry_out(jobs).await {
                Ok(executed) => executed.into_iter().map(Ok).collect(),
                Err(refusal) => vec![Err(refusal); answers.len()],
            };
            for (answer, outcome) in answers.into_iter().zip(outcomes) {
                // A client that has gone needs no answer.
                let _ = answer.send(outcome);
            }
        }
    }
}

impl KeyQueue {
    fn waiting(&self) -> MutexGuard<'_, Vec<Queued>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
