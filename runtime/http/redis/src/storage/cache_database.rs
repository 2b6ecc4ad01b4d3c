//! A database that is a cluster's cache. Commands run on a view, as on a map, and the keys' owner checks what they have read.

use std::collections::HashMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use synod::protocols::LogIndex;
use synod::services::caches::{
    ByteCache, CacheError, Hit, KeyCursor, Life, Mutation, Precondition, Stamp, VALUE_BYTES_MAX,
};
use synod::services::kv::{LeaseId, LeaseState, Leased};
use tokio::time::Instant;

use crate::commands::command::{Invocation, Keys};
use crate::keyspace::expiry::{Expiry, exactly_since_1970};
use crate::keyspace::read_set::{Listings, ReadSet, Rows};
use crate::keyspace::scope::Scope;
use crate::keyspace::view::{Change, View};
use crate::protocol::glob::Pattern;
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;
use crate::storage::database::{DEADLINE, KEYS_MAX};
use crate::storage::job::{Executed, Job};
use crate::storage::key_queues::KeyQueues;

/// Maximum number of requests that one client has at owners.
pub(crate) const AT_ONCE: usize = 32;
/// Maximum size of the values that one command or transaction reads.
const READ_BYTES_MAX: usize = 32 << 20;
/// Maximum time to live, 500 years. The owner's clock takes a much longer one for none.
const LIFE_MAX: Duration = Duration::from_secs(500 * 365 * 86_400);

/// A cluster's cache as a database.
#[derive(Clone)]
pub(crate) struct CacheDatabase {
    pub(crate) number: usize,
    pub(crate) name: String,
    pub(crate) cache: ByteCache,
    key_queues: Arc<KeyQueues>,
}

/// Where a read may come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    Near,
    Owner,
}

impl CacheDatabase {
    pub(crate) fn new(number: usize, name: String, cache: ByteCache) -> Self {
        Self { number, name, cache, key_queues: Arc::default() }
    }

    /// Carries out the first commands of a pipeline, at least one, and returns a reply for each of them.
    pub(crate) async fn run(&self, scope: &Scope, work: &[Invocation]) -> Vec<Reply> {
        // A script may use keys that it does not name.
        let is_simple = |it: &&Invocation| it.keys().count() <= 1 && it.command.keys != Keys::Counted;
        match work.iter().take(AT_ONCE).take_while(is_simple).count() {
            0 => vec![self.several(scope, &work[0]).await.unwrap_or_else(Reply::from)],
            count => self.by_key(scope, &work[..count]).await,
        }
    }

    /// Carries out commands as one step, if the watched keys are as they were.
    pub(crate) async fn transact(&self, job: Job) -> Result<Executed, Refusal> {
        let until = Instant::now() + DEADLINE;
        let (mut view, mut executed) = look(slice::from_ref(&job), Rows::new(), Listings::new())?;
        if view.is_complete() {
            // It reads nothing, so no condition can fail.
            self.commit(&mut view).await?;
            return Ok(executed.remove(0));
        }
        let freshness = if view.depends.is_empty() { Freshness::Near } else { Freshness::Owner };
        let carry_out = |jobs: Vec<Job>| async move { self.carry_out(&jobs, freshness, until).await };
        let is_only = |key: &String| {
            view.depends.len() == 1 && job.work.iter().flat_map(Invocation::keys).all(|other| other == key)
        };
        match view.depends.first().cloned().filter(is_only) {
            Some(key) => match self.key_queues.join(key, job.clone(), carry_out).await {
                // The jobs of other clients may have made it so.
                Err(refusal) if is_of_whole_step(&refusal) => Ok(carry_out(vec![job]).await?.remove(0)),
                executed => executed,
            },
            None => Ok(carry_out(vec![job]).await?.remove(0)),
        }
    }

    /// Reads, runs and commits jobs as one step, again and again while other writers are first.
    async fn carry_out(
        &self,
        jobs: &[Job],
        freshness: Freshness,
        until: Instant,
    ) -> Result<Vec<Executed>, Refusal> {
        let (mut keys, mut listings) = (Vec::new(), Listings::new());
        while Instant::now() < until {
            let (mut view, executed) = look(jobs, self.read(&keys, freshness).await?, listings.clone())?;
            if view.is_complete() && self.commit(&mut view).await? {
                return Ok(executed);
            }
            if let Some(pattern) = view.unlisted {
                let listed = self.matching(&pattern).await;
                listings.insert(pattern, listed.map(Arc::from));
            }
            keys.extend(view.missing);
        }
        Err(Refusal::of("TRYAGAIN nothing changed: other clients keep the key busy"))
    }

    /// Reads keys, each at a moment of its own.
    pub(crate) async fn read(&self, keys: &[String], freshness: Freshness) -> Result<Rows, Refusal> {
        let (mut rows, mut bytes) = (Rows::new(), 0);
        for keys in keys.chunks(AT_ONCE) {
            let hits = try_join_all(keys.iter().map(|key| self.read_one(key, freshness))).await?;
            bytes += hits.iter().flatten().map(|hit| hit.value.len()).sum::<usize>();
            if bytes > READ_BYTES_MAX {
                return Err(Refusal::new(format!("ERR the values have more than {READ_BYTES_MAX} bytes")));
            }
            rows.extend(keys.iter().cloned().zip(hits.into_iter().map(|hit| hit.map(row))));
        }
        Ok(rows)
    }

    /// The keys that match a pattern, in order.
    pub(crate) async fn matching(&self, pattern: &Pattern) -> Result<Vec<Bytes>, Refusal> {
        let mut keys = self.collect(pattern, KEYS_MAX + 1).await?;
        if keys.len() > KEYS_MAX {
            return Err(Refusal::new(format!("ERR more than {KEYS_MAX} keys match: use SCAN")));
        }
        keys.sort();
        Ok(keys)
    }

    /// Reads pages until `enough` keys match, or there are no more.
    pub(crate) async fn collect(&self, pattern: &Pattern, enough: usize) -> Result<Vec<Bytes>, Refusal> {
        let (mut keys, mut next, until) = (Vec::new(), Some(KeyCursor::default()), Instant::now() + DEADLINE);
        while let Some(from) = next.filter(|_| keys.len() < enough) {
            if Instant::now() >= until {
                return Err(Refusal::of("ERR the cache has too many keys for one command: use SCAN"));
            }
            let page;
            (page, next) = self.cache.scan(from, u32::MAX).await?;
            keys.extend(page.into_iter().filter(|key| pattern.matches(key)));
        }
        Ok(keys)
    }

    async fn read_one(&self, key: &str, freshness: Freshness) -> Result<Option<Hit>, CacheError> {
        let key = Bytes::copy_from_slice(key.as_bytes());
        match freshness {
            Freshness::Near => self.cache.get(&key).await,
            Freshness::Owner => self.cache.latest(&key).await,
        }
    }

    /// Carries out commands that have one key at most. Those of each key are one step, and the steps run at the same time.
    async fn by_key(&self, scope: &Scope, work: &[Invocation]) -> Vec<Reply> {
        let mut steps = HashMap::<_, Vec<usize>>::new();
        for (position, invocation) in work.iter().enumerate() {
            steps.entry(invocation.keys().next()).or_default().push(position);
        }
        let of = |positions: &Vec<usize>| positions.iter().map(|position| work[*position].clone()).collect();
        let done = join_all(steps.values().map(|positions| self.step(scope, of(positions)))).await;
        let mut replies = vec![Reply::Null; work.len()];
        for (position, reply) in steps.values().flatten().zip(done.into_iter().flatten()) {
            replies[*position] = reply;
        }
        replies
    }

    async fn step(&self, scope: &Scope, work: Vec<Invocation>) -> Vec<Reply> {
        let job = |work| Job { scope: scope.clone(), work, watched: None };
        let replies = |executed: Result<Executed, Refusal>, count| match executed {
            Ok(Executed::Done(replies)) => replies,
            Ok(Executed::Touched) => vec![Reply::NullArray; count],
            Err(refusal) => vec![refusal.into(); count],
        };
        if work.len() > 1 {
            match self.transact(job(work.clone())).await {
                Err(refusal) if is_of_whole_step(&refusal) => {}
                executed => return replies(executed, work.len()),
            }
        }
        let mut all = Vec::with_capacity(work.len());
        for invocation in work {
            all.extend(replies(self.transact(job(vec![invocation])).await, 1));
        }
        all
    }

    /// Carries out a command on several keys. `MSET`, `DEL` and `UNLINK` go key by key, so their keys may have different owners.
    async fn several(&self, scope: &Scope, invocation: &Invocation) -> CommandResult {
        let Invocation { command, arguments } = invocation;
        let work = vec![invocation.clone()];
        let width = match command.name {
            "mset" => 2,
            "del" | "unlink" => 1,
            _ => return Ok(self.step(scope, work).await.remove(0)),
        };
        // A bad key or a missing right refuses the whole command.
        let job = Job { scope: scope.clone(), work, watched: None };
        if let [Executed::Done(replies)] = &look(&[job], Rows::new(), Listings::new())?.1[..]
            && let [Reply::Error(words)] = &replies[..]
        {
            return Err(Refusal(words.clone()));
        }
        let mut deleted = 0;
        for words in arguments.chunks(width * AT_ONCE) {
            let parts: Vec<_> =
                words.chunks(width).map(|words| Invocation { command, arguments: words.to_vec() }).collect();
            for reply in self.by_key(scope, &parts).await {
                if let Reply::Error(words) = reply {
                    return Err(Refusal::new(format!(
                        "UNKNOWN some keys may have changed, and one failed: {words}"
                    )));
                }
                deleted += i64::from(reply == Reply::Integer(1));
            }
        }
        Ok(if width == 1 { Reply::Integer(deleted) } else { Reply::OK })
    }

    /// Makes all changes of a view, or none. Returns whether the keys that they depend on were unchanged.
    async fn commit(&self, view: &mut View<'_>) -> Result<bool, CacheError> {
        // Several reads are of one moment only if the owner confirms them.
        if view.changes.is_empty() && view.depends.len() <= 1 {
            return Ok(true);
        }
        view.finish();
        let before = |key: &String| view.rows().get(key).and_then(Option::as_ref);
        let conditions = view.depends.iter().map(|key| Precondition {
            key: key.clone().into(),
            stamp: before(key).map(|row| Stamp(row.index.0)),
        });
        let mutations = view.changes.iter().map(|(key, change)| {
            let (value, life) = match change {
                Change::Put(value, Expiry::AsBefore) => (Some(value), Life::AsBefore),
                Change::Put(value, expiry) => (Some(value), life_of(*expiry)),
                Change::Hash(_) => unreachable!("a finished view has values only"),
                Change::Delete => (None, Life::Unlimited),
            };
            Mutation { key: key.clone().into(), value: value.cloned(), life }
        });
        let (conditions, mutations) = (conditions.collect(), mutations.collect());
        self.cache.write(conditions, mutations).await
    }
}

/// Whether commands that were refused together changed nothing, and may pass one by one.
pub(crate) fn is_of_whole_step(refusal: &Refusal) -> bool {
    [Refusal::SEVERAL_OWNERS, Refusal::TOO_MUCH_FOR_CACHE, Refusal::REPLY_TOO_LARGE].contains(refusal)
}

/// An owner keeps only the time that is left. It is not rounded, so that a date reads back as it was given.
fn life_of(expiry: Expiry) -> Life {
    expiry.left(exactly_since_1970()).map(|left| left.min(LIFE_MAX)).into()
}

/// Runs jobs on what is known.
fn look(jobs: &[Job], rows: Rows, listings: Listings) -> Result<(View<'_>, Vec<Executed>), Refusal> {
    let known =
        ReadSet { rows, listings, has_clock: true, value_bytes: VALUE_BYTES_MAX, now: exactly_since_1970() };
    let mut view = View::new(&jobs[0].scope, known);
    let executed = jobs.iter().map(|job| job.run(&mut view, false)).collect();
    if view.excess().is_some() { Err(Refusal::REPLY_TOO_LARGE) } else { Ok((view, executed)) }
}

/// An entry as the row of a map, which is what commands read.
fn row(Hit { value, stamp, left }: Hit) -> Leased {
    let lease = left.map(|left| LeaseState { id: LeaseId(0), is_granted: false, keys: 1, ttl: left, left });
    Leased { value, index: LogIndex(stamp.0), lease }
}
