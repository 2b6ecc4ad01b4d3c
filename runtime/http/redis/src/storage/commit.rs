//! Writes what commands have changed in a view: one put or delete where that is enough, otherwise one transaction.
//!
//! A put has a time to live of its own. In a transaction, keys with the same end share a lease with a [marker](LeaseId::expiry_key).
//! Earlier versions can apply both.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use synod::protocols::Outcome;
use synod::services::kv::{
    Call, Compare, DeleteOutcome, Expect, Kv, KvCause, KvError, LeaseId, Operation, Put, PutOutcome, Txn,
};
use synod_http::internal::spawn_boxed;
use tokio::time::Instant;

use crate::keyspace::expiry::Expiry;
use crate::keyspace::view::{Change, View};

/// Maximum number of keys that share a lease. The map allows 10,000.
const SHARED_KEYS: usize = 5_000;

/// What became of the changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Commit {
    /// All are made.
    Done,
    /// None is made: a key that they depend on has changed.
    Outrun,
}

/// The lease that a key is written with.
#[derive(Clone, Copy)]
enum Lease {
    /// None, or the one that it has.
    Present(Option<LeaseId>),
    /// A new one with this end.
    New(Expiry),
}

/// Makes all changes of a view, or none.
///
/// # Errors
/// [`KvError`] says whether they may have been made.
pub(crate) async fn commit(kv: &Kv, view: &mut View<'_>, until: Instant) -> Result<Commit, KvError> {
    view.finish();
    if let Some(commit) = one(kv, view, until).await? {
        return Ok(commit);
    }
    let mut ttl_min = Duration::from_millis(1);
    while Instant::now() < until {
        let begun = Instant::now();
        match all(kv, view, ttl_min, until).await {
            // A new lease ran out before the transaction. That of a key which is gone fails its condition first.
            Err(KvError { cause: KvCause::LeaseUnknown, outcome: Outcome::NotExecuted }) => {
                ttl_min = 2 * ttl_min.max(begun.elapsed());
            }
            result => return result,
        }
    }
    Err(KvError::not_executed(KvCause::Timeout))
}

/// Changes one key, on which nothing depends but itself. `None` if the view needs a transaction.
async fn one(kv: &Kv, view: &View<'_>, until: Instant) -> Result<Option<Commit>, KvError> {
    let is_alone = |key: &String| view.changes.len() == 1 && view.depends.iter().all(|other| other == key);
    let Some((key, change)) = view.changes.first_key_value().filter(|(key, _)| is_alone(key)) else {
        return Ok(None);
    };
    let expect = if view.depends.is_empty() { Expect::Any } else { expected(view, key) };
    let Change::Put(value, expiry) = change else {
        let is_outrun = matches!(kv.delete(key, expect, call(until)).await?, DeleteOutcome::Conflict { .. });
        return Ok(Some(if is_outrun { Commit::Outrun } else { Commit::Done }));
    };
    let put = |lease| Put { key: key.clone(), value: value.clone(), expect, lease };
    let outcome = match (lease(view, key, *expiry), expiry) {
        (Lease::Present(lease), _) => match kv.put(put(lease), call(until)).await {
            // The key has gone with its lease since it was read.
            Err(KvError { cause: KvCause::LeaseUnknown, .. }) => return Ok(Some(Commit::Outrun)),
            outcome => outcome?,
        },
        (Lease::New(_), Expiry::For(ttl)) => kv.put_for(put(None), *ttl, call(until)).await?,
        // A put for the rest of the time would put off the end a little, with every write.
        (Lease::New(_), Expiry::Ever | Expiry::AsBefore | Expiry::Until(_)) => return Ok(None),
    };
    Ok(Some(if matches!(outcome, PutOutcome::Conflict { .. }) { Commit::Outrun } else { Commit::Done }))
}

/// Makes all changes as one transaction. Its new leases last at least `ttl_min`.
async fn all(kv: &Kv, view: &View<'_>, ttl_min: Duration, until: Instant) -> Result<Commit, KvError> {
    let put =
        |key: &String, value: &Bytes, lease| Operation::Put { key: key.clone(), value: value.clone(), lease };
    let (mut then, mut expiring) = (Vec::new(), BTreeMap::<Expiry, Vec<_>>::new());
    for (key, change) in &view.changes {
        match change {
            Change::Put(value, expiry) => match lease(view, key, *expiry) {
                Lease::Present(lease) => then.push(put(key, value, lease)),
                Lease::New(expiry) => expiring.entry(expiry).or_default().push((key, value)),
            },
            Change::Hash(_) => unreachable!("a finished view has values only"),
            Change::Delete => then.push(Operation::Delete { key: key.clone() }),
        }
    }
    let shares =
        expiring.iter().flat_map(|(expiry, keys)| keys.chunks(SHARED_KEYS).map(|keys| (*expiry, keys)));
    let shares: Vec<_> = shares.collect();
    let ttl = |expiry: Expiry| expiry.left(view.now()).unwrap_or_default().max(ttl_min);
    let granted = join_all(shares.iter().map(|(expiry, _)| kv.grant(ttl(*expiry), call(until)))).await;
    let leases: Vec<LeaseId> = granted.iter().flatten().copied().collect();
    if let Some(error) = granted.into_iter().find_map(Result::err) {
        abandon(kv, leases, Outcome::NotExecuted);
        return Err(KvError::not_executed(error.cause));
    }
    for ((expiry, keys), &lease) in shares.into_iter().zip(&leases) {
        then.extend(keys.iter().map(|(key, value)| put(key, value, Some(lease))));
        let date =
            if let Expiry::Until(date) = expiry { date.as_millis().to_string() } else { String::new() };
        then.push(put(&lease.expiry_key(), &date.into(), Some(lease)));
    }
    let compare = view.depends.iter().map(|key| Compare { key: key.clone(), expect: expected(view, key) });
    let txn = Txn { compare: compare.collect(), then, otherwise: Vec::new() };
    let is_certain = txn.compare.is_empty() && leases.is_empty();
    let outcome = kv.txn(txn, call(until)).await;
    match &outcome {
        Ok(done) if done.succeeded => return Ok(Commit::Done),
        // An earlier attempt took effect, and nothing could keep it from writing.
        Err(KvError { cause: KvCause::AnswerNotKept, .. }) if is_certain => return Ok(Commit::Done),
        Ok(_) => abandon(kv, leases, Outcome::NotExecuted),
        Err(error) => abandon(kv, leases, error.outcome),
    }
    outcome.map(|_| Commit::Outrun)
}

fn lease(view: &View<'_>, key: &str, expiry: Expiry) -> Lease {
    match expiry {
        Expiry::Ever => Lease::Present(None),
        Expiry::For(_) | Expiry::Until(_) => Lease::New(expiry),
        Expiry::AsBefore => match view.rows().get(key).and_then(|row| row.as_ref()?.lease) {
            Some(lease) if !lease.is_granted => Lease::New(Expiry::For(lease.left)),
            lease => Lease::Present(lease.map(|lease| lease.id)),
        },
    }
}

/// Ends the leases of a transaction that failed, in the background. If it may have taken effect, a marker ends them once they have no key.
fn abandon(kv: &Kv, leases: Vec<LeaseId>, outcome: Outcome) {
    if leases.is_empty() {
        return;
    }
    let (kv, until) = (kv.clone(), Instant::now() + Duration::from_secs(60));
    spawn_boxed(async move {
        let kv = &kv;
        let end = |lease: LeaseId| async move {
            let marker =
                Put { expect: Expect::Absent, lease: Some(lease), ..Put::new(lease.expiry_key(), "") };
            // If that fails too, the lease runs out by itself.
            let _ = match outcome {
                Outcome::NotExecuted => kv.revoke(lease, call(until)).await,
                Outcome::Unknown => kv.put(marker, call(until)).await.map(drop),
            };
        };
        stream::iter(leases).for_each_concurrent(64, end).await;
    });
}

/// What has to hold of a key for it to be as it was read.
fn expected(view: &View<'_>, key: &str) -> Expect {
    match view.rows().get(key) {
        Some(Some(row)) => Expect::Index(row.index),
        Some(None) | None => Expect::Absent,
    }
}

fn call(until: Instant) -> Call {
    Call { deadline: until.saturating_duration_since(Instant::now()), ..Call::default() }
}
