//! One numbered database: commands read the map of a group, and what they write is committed as one step.
//!
//! What a command writes after it has read goes through only if the keys that it has read are unchanged. Otherwise it runs again, a bounded
//! number of times.

use std::iter::repeat_n;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod::protocols::LogIndex;
use synod::services::kv::{Call, Consistency, KeyValue, Kv, KvCause, KvError, KvLimits, LeaseId, Range};
use tokio::time::Instant;

use crate::keyspace::expiry::since_1970;
use crate::keyspace::read_set::{Listings, ReadSet, Rows, markers};
use crate::keyspace::view::View;
use crate::protocol::glob::Pattern;
use crate::protocol::refusal::Refusal;
use crate::protocol::reply::{REPLY_BYTES_MAX, Reply};
use crate::storage::commit::{Commit, commit};
use crate::storage::job::{Executed, Job};
use crate::storage::job_queues::{JobQueues, Outcome};

/// How often commands run at most before others who write the same keys have won.
const ATTEMPTS: usize = 1_000;
/// How long commands may take in all.
pub(crate) const DEADLINE: Duration = Duration::from_secs(5);
/// Maximum size of the keys and values of one step. An entry of the log has room for twice as much.
const STEP_BYTES: usize = 4 << 20;
/// Maximum number of keys in one read of a range.
pub(crate) const PAGE_KEYS: usize = 1_000;
/// Maximum number of results of `KEYS`.
pub(crate) const KEYS_MAX: usize = 100_000;

/// One numbered database.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) number: usize,
    /// With the limits of a step.
    pub(crate) kv: Kv,
    /// The largest value, in bytes.
    value_bytes: usize,
    queues: Arc<JobQueues>,
}

impl Database {
    pub(crate) fn new(number: usize, kv: Kv, queues: Arc<JobQueues>) -> Self {
        let value_bytes = kv.limits().value_bytes;
        let limits =
            KvLimits { value_bytes: STEP_BYTES.max(value_bytes + (64 << 10)), txn_steps: usize::MAX };
        Self { number, kv: kv.with_limits(limits), value_bytes, queues }
    }

    /// Carries out commands that have nothing to do with each other but their order. `None` if several were too much for one step, and changed nothing.
    pub(crate) async fn run(&self, job: Arc<Job>) -> Option<Vec<Reply>> {
        let count = job.work.len();
        match self.execute(job).await {
            Ok(Executed::Done(replies)) => Some(replies),
            Ok(Executed::Touched) => Some(vec![Reply::NullArray; count]),
            Err(error) if count > 1 && is_too_much(&error) => None,
            Err(error) => Some(vec![Refusal::from(error).into(); count]),
        }
    }

    /// Carries out commands as one step, if the watched keys are as they were.
    pub(crate) async fn transact(&self, job: Job) -> Result<Executed, Refusal> {
        Ok(self.execute(Arc::new(job)).await?)
    }

    async fn execute(&self, job: Arc<Job>) -> Outcome {
        let until = Instant::now() + DEADLINE;
        let known = self.known(Rows::new(), Listings::new(), false);
        let (mut view, executed) = look(std::slice::from_ref(&job), known, false)?;
        if view.is_complete() {
            // It reads nothing, so nothing can be in its way.
            if view.is_plain_and_short() {
                drop((view, executed));
                let carry_out = |jobs, until| self.carry_out(jobs, false, until);
                return self.queues.writes.join(job, until, carry_out).await;
            }
            if !view.changes.is_empty() && commit(&self.kv, &mut view, until).await? == Commit::Outrun {
                return Err(KvError::not_executed(KvCause::Busy));
            }
            return executed.into_iter().next().ok_or(KvError::not_executed(KvCause::Unsupported));
        }
        // Only a script lists keys, and it may write them.
        let is_compared = !view.depends.is_empty() || view.unlisted.is_some();
        let only_reads = view.changes.is_empty();
        drop((view, executed));
        let carry_out = |jobs, until| self.carry_out(jobs, is_compared, until);
        if is_compared {
            return self.queues.decisions.join(job, until, carry_out).await;
        }
        if only_reads {
            return self.queues.reads.join(job, until, carry_out).await;
        }
        // Readers need not wait for its commit.
        carry_out(vec![job], until).await.pop().unwrap_or(Err(KvError::not_executed(KvCause::Unsupported)))
    }

    /// Carries out jobs as one step, or in parts if they are too much for one.
    async fn carry_out(&self, jobs: Vec<Arc<Job>>, is_compared: bool, until: Instant) -> Vec<Outcome> {
        if is_compared {
            self.queues.contention.wait().await;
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
            self.queues.contention.rest(begun.elapsed());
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
        let (mut keys, mut listings, mut has_clock) = (Vec::new(), Listings::new(), false);
        for _ in (0..ATTEMPTS).take_while(|_| Instant::now() < until) {
            let (rows, _) = self.read_by(consistency, &keys, until).await?;
            let (mut view, executed) =
                look(jobs, self.known(rows, listings.clone(), has_clock), is_compared)?;
            if !view.is_complete() {
                if view.needs_clock && !has_clock {
                    self.tick(until).await?;
                    (has_clock, consistency) = (true, Consistency::Follower);
                }
                if let Some(pattern) = view.unlisted {
                    let listed = self.matching(&pattern, until).await;
                    listings.insert(pattern, listed.map(Arc::from));
                }
                // All of them again, so that they are of one moment.
                keys.extend(view.missing);
                continue;
            }
            if view.changes.is_empty() && consistency == Consistency::Stale {
                consistency = Consistency::Follower;
                continue;
            }
            if view.changes.is_empty() || commit(&self.kv, &mut view, until).await? == Commit::Done {
                return Ok(executed);
            }
            self.queues.contention.note_conflict();
            consistency = Consistency::Follower;
        }
        Err(KvError::not_executed(KvCause::Busy))
    }

    fn known(&self, rows: Rows, listings: Listings, has_clock: bool) -> ReadSet {
        ReadSet { rows, listings, has_clock, value_bytes: self.value_bytes, now: since_1970() }
    }

    /// Reads keys at one moment, and returns the index of that moment too.
    pub(crate) async fn read(&self, keys: &[String], until: Instant) -> Result<(ReadSet, LogIndex), KvError> {
        let (rows, index) = self.read_by(Consistency::Follower, keys, until).await?;
        Ok((self.known(rows, Listings::new(), false), index))
    }

    /// The keys that match a pattern.
    pub(crate) async fn matching(&self, pattern: &Pattern, until: Instant) -> Result<Vec<Bytes>, Refusal> {
        let (mut keys, mut after) = (Vec::new(), None);
        loop {
            let page = self.page(pattern.prefix(), after, PAGE_KEYS, until).await?;
            let Some(last) = page.last() else { return Ok(keys) };
            after = Some(last.key.clone());
            keys.extend(page.into_iter().map(|row| Bytes::from(row.key)).filter(|key| pattern.matches(key)));
            if keys.len() > KEYS_MAX {
                return Err(Refusal::new(format!("ERR more than {KEYS_MAX} keys match: use SCAN")));
            }
        }
    }

    /// Reads keys in order.
    pub(crate) async fn page(
        &self,
        prefix: &str,
        after: Option<String>,
        limit: usize,
        until: Instant,
    ) -> Result<Vec<KeyValue>, KvError> {
        let range = Range { prefix: prefix.to_owned(), after, limit };
        let left = until.saturating_duration_since(Instant::now());
        Ok(self.kv.range_within(left, range, Consistency::Follower).await?.value)
    }

    /// Reads keys and the markers of their leases at one moment.
    async fn read_by(
        &self,
        consistency: Consistency,
        keys: &[String],
        until: Instant,
    ) -> Result<(Rows, LogIndex), KvError> {
        if keys.is_empty() {
            return Ok((Rows::new(), LogIndex::ZERO));
        }
        let (mut keys, mut first) = (keys.to_vec(), None);
        let mut next = consistency;
        while Instant::now() < until {
            let left = until.saturating_duration_since(Instant::now());
            let found = self.kv.several_within(left, keys.clone(), next).await?;
            // This node's state is good enough for the second read if it is no older than the first.
            if found.index < *first.get_or_insert(found.index) {
                next = consistency;
                continue;
            }
            let rows: Rows = keys.into_iter().zip(found.value).collect();
            let markers = markers(&rows);
            if markers.is_empty() {
                return Ok((rows, found.index));
            }
            (keys, next) = (rows.into_keys().chain(markers).collect(), Consistency::Stale);
        }
        Err(KvError::not_executed(KvCause::Timeout))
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

/// Runs jobs on what is known.
fn look(jobs: &[Arc<Job>], known: ReadSet, is_compared: bool) -> Result<(View<'_>, Vec<Executed>), KvError> {
    let mut view = View::new(&jobs[0].scope, known);
    let executed = jobs.iter().map(|job| job.run(&mut view, is_compared)).collect();
    match view.excess() {
        Some(size) => Err(KvError::not_executed(KvCause::TooLarge { size, limit: REPLY_BYTES_MAX })),
        None => Ok((view, executed)),
    }
}
