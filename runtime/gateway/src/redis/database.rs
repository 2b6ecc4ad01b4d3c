//! One numbered database: commands read the map of a group, and what they write is committed as one step.
//!
//! What a command writes after it has read goes through only if the keys that it has read are unchanged. Otherwise it runs again, a bounded
//! number of times.

use std::iter::repeat_n;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use synod::services::kv::{Call, Consistency, Kv, KvCause, KvError, LeaseId};
use tokio::time::Instant;

use crate::redis::commit::{Commit, commit};
use crate::redis::job::{Executed, Job};
use crate::redis::lanes::{Lanes, Outcome};
use crate::redis::refusal::Refusal;
use crate::redis::reply::Reply;
use crate::redis::view::{Known, Rows, View};

/// How often commands run at most before others who write the same keys have won.
const ATTEMPTS: usize = 1_000;
/// How long commands may take in all.
pub(crate) const DEADLINE: Duration = Duration::from_secs(5);

/// One numbered database.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) number: usize,
    pub(crate) kv: Kv,
    pub(crate) lanes: Arc<Lanes>,
}

impl Database {
    /// Carries out commands that have nothing to do with each other but their order.
    pub(crate) async fn run(&self, job: Job) -> Vec<Reply> {
        let job = Arc::new(job);
        let mut outcomes = vec![self.execute(job.clone()).await];
        if job.work.len() > 1 && matches!(&outcomes[0], Err(error) if is_too_much(error)) {
            // Together they were too much for one step, and changed nothing. One of them may still be.
            outcomes.clear();
            for invocation in &job.work {
                let one = Job { work: vec![invocation.clone()], ..Job::clone(&job) };
                outcomes.push(self.execute(Arc::new(one)).await);
            }
        }
        let each = job.work.len() / outcomes.len();
        let replies = outcomes.into_iter().flat_map(|outcome| match outcome {
            Ok(Executed::Done(replies)) => replies,
            Ok(Executed::Touched) => vec![Reply::NullArray; each],
            Err(error) => vec![Refusal::from(error).into(); each],
        });
        replies.collect()
    }

    /// Carries out commands as one step, if the watched keys are as they were.
    pub(crate) async fn transact(&self, job: Job) -> Result<Executed, Refusal> {
        Ok(self.execute(Arc::new(job)).await?)
    }

    async fn execute(&self, job: Arc<Job>) -> Outcome {
        let until = Instant::now() + DEADLINE;
        let (mut view, executed) = self.look(std::slice::from_ref(&job), Rows::new(), false, false);
        if view.is_complete() {
            // It reads nothing, so nothing can be in its way.
            if view.is_plain_and_short() {
                let carry_out = |jobs, until| self.carry_out(jobs, false, until);
                return self.lanes.writes.join(job, until, carry_out).await;
            }
            if !view.changes.is_empty() {
                commit(&self.kv, &mut view, until).await?;
            }
            return executed.into_iter().next().ok_or(KvError::not_executed(KvCause::Unsupported));
        }
        let is_compared = !view.depends.is_empty();
        let carry_out = |jobs, until| self.carry_out(jobs, is_compared, until);
        if is_compared {
            return self.lanes.decisions.join(job, until, carry_out).await;
        }
        if view.changes.is_empty() {
            return self.lanes.reads.join(job, until, carry_out).await;
        }
        // Readers need not wait for its commit.
        carry_out(vec![job], until).await.pop().unwrap_or(Err(KvError::not_executed(KvCause::Unsupported)))
    }

    /// Carries out jobs as one step, or in parts if they are too much for one.
    async fn carry_out(&self, jobs: Vec<Arc<Job>>, is_compared: bool, until: Instant) -> Vec<Outcome> {
        if is_compared {
            self.lanes.rivals.give_way().await;
        }
        let begun = Instant::now();
        let (mut parts, mut outcomes) = (vec![&jobs[..]], Vec::with_capacity(jobs.len()));
        while let Some(part) = parts.pop() {
            match self.step(part, is_compared, until).await {
                Ok(done) => outcomes.extend(done.into_iter().map(Ok)),
                Err(error) if part.len() > 1 && is_too_much(&error) => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
                Err(error) => outcomes.extend(repeat_n(Err(error), part.len())),
            }
        }
        if is_compared {
            self.lanes.rivals.rest(begun.elapsed());
        }
        outcomes
    }

    /// Carries out jobs as one step. `is_compared` says whether the commit compares all that they read: then
    /// this node's state is enough for them, though it may lag behind.
    async fn step(
        &self,
        jobs: &[Arc<Job>],
        is_compared: bool,
        until: Instant,
    ) -> Result<Vec<Executed>, KvError> {
        let mut consistency = if is_compared { Consistency::Stale } else { Consistency::Follower };
        let (mut keys, mut has_clock) = (Vec::new(), false);
        for _ in 0..ATTEMPTS {
            let rows = self.read_by(consistency, &keys, until).await?;
            let (mut view, executed) = self.look(jobs, rows, has_clock, is_compared);
            if !view.is_complete() {
                if view.needs_clock && !has_clock {
                    self.tick(until).await?;
                    (has_clock, consistency) = (true, Consistency::Follower);
                }
                // All of them again, so that they are of one moment.
                keys.extend(view.missing);
                continue;
            }
            if consistency == Consistency::Stale && !view.is_compared() {
                consistency = Consistency::Follower;
                continue;
            }
            if view.changes.is_empty() || commit(&self.kv, &mut view, until).await? == Commit::Done {
                return Ok(executed);
            }
            self.lanes.rivals.met();
            consistency = Consistency::Follower;
            if Instant::now() >= until {
                break;
            }
        }
        Err(KvError::not_executed(KvCause::Busy))
    }

    /// Runs jobs on what is known.
    fn look<'a>(
        &self,
        jobs: &'a [Arc<Job>],
        rows: Rows,
        has_clock: bool,
        is_compared: bool,
    ) -> (View<'a>, Vec<Executed>) {
        let known = Known { rows, has_clock, value_bytes: self.kv.limits().value_bytes, now: since_1970() };
        let mut view = View::new(&jobs[0].scope, known);
        let executed = jobs.iter().map(|job| job.run(&mut view, is_compared)).collect();
        (view, executed)
    }

    /// Reads keys at one moment.
    pub(crate) async fn read(&self, keys: &[String], until: Instant) -> Result<Rows, KvError> {
        self.read_by(Consistency::Follower, keys, until).await
    }

    async fn read_by(
        &self,
        consistency: Consistency,
        keys: &[String],
        until: Instant,
    ) -> Result<Rows, KvError> {
        if keys.is_empty() {
            return Ok(Rows::new());
        }
        let left = until.saturating_duration_since(Instant::now());
        let found = self.kv.several_within(left, keys.to_vec(), consistency).await?;
        Ok(keys.iter().cloned().zip(found.value).collect())
    }

    /// Brings log time to this moment: leases are told by it, and it stands still while nothing is written.
    async fn tick(&self, until: Instant) -> Result<(), KvError> {
        let deadline = until.saturating_duration_since(Instant::now());
        // No lease has this number.
        match self.kv.keep_alive(LeaseId(0), Call { deadline, ..Call::default() }).await {
            Ok(()) | Err(KvError { cause: KvCause::LeaseUnknown, .. }) => Ok(()),
            // A read is not in doubt.
            Err(error) => Err(KvError::not_executed(error.cause)),
        }
    }
}

fn is_too_much(error: &KvError) -> bool {
    matches!(error.cause, KvCause::TooLarge { .. } | KvCause::TooManySteps { .. })
}

/// What dates are compared with.
pub(crate) fn since_1970() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
