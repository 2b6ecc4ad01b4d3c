//! Writes under the conditions of `If-Match` and `If-None-Match`: each is judged by the map in the step that writes.
//!
//! A retry sends the same commands in the same order, each under a number of its own, so every one of them gets its first answer again.

use std::time::Duration;

use synod::protocols::LogIndex;
use synod::protocols::log::SessionTag;
use synod::services::kv::{
    Call, Compare, DeleteOutcome, Expect, KvError, Operation, OperationResult, Put, PutOutcome, Txn,
    TxnOutcome,
};
use synod::services::replicated::idempotency_tag;

use crate::backend::service::Map;
use crate::request::deadline::Deadline;
use crate::request::precondition::Plan;

/// What a write came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Written {
    /// The key was absent and has the value.
    Created(LogIndex),
    /// The key has another value.
    Replaced(LogIndex),
    /// The key is gone.
    Deleted(LogIndex),
    /// There was nothing to delete.
    Absent(LogIndex),
    /// The condition did not hold. The key was written last at this index, where that is known.
    Failed(Option<LogIndex>),
}

/// The calls that one request makes.
pub(crate) struct Calls {
    deadline: Deadline,
    idempotency_key: Option<String>,
    made: u64,
}

impl Calls {
    /// Those of a request that may take so long, and whose retries have this key in common.
    pub(crate) fn new(deadline: Deadline, idempotency_key: Option<String>) -> Self {
        Self { deadline, idempotency_key, made: 0 }
    }

    fn next(&mut self) -> Call {
        self.made += 1;
        let tag = self.idempotency_key.as_deref().map(idempotency_tag);
        let session = tag.map(|tag| SessionTag { sequence: self.made, ..tag });
        Call { session, ..self.deadline.call(None) }
    }
}

/// Writes a key.
///
/// Of several indexes the lower is tried first. A key's index only rises, so once all were refused there was a moment at which none of them held.
pub(crate) async fn put(
    map: &dyn Map,
    put: Put,
    ttl: Option<Duration>,
    plan: Plan,
    mut calls: Calls,
) -> Result<Written, KvError> {
    match plan {
        Plan::OneOf(expected) => {
            let mut present = None;
            for expect in expected {
                match map.put(Put { expect, ..put.clone() }, ttl, calls.next()).await? {
                    PutOutcome::Created { index } => return Ok(Written::Created(index)),
                    PutOutcome::Replaced { index } => return Ok(Written::Replaced(index)),
                    PutOutcome::Conflict { present: found, .. } => present = found,
                }
            }
            Ok(Written::Failed(present.map(|present| present.index)))
        }
        Plan::NoneOf(excluded) => {
            // A step of several has no time to live of its own, so a lease stands in.
            let granted = match ttl {
                Some(ttl) => Some(map.grant(ttl, calls.next()).await?),
                None => None,
            };
            let Put { key, value, lease, .. } = put;
            let write = Operation::Put { key: key.clone(), value, lease: granted.or(lease) };
            let written = unless(map, &key, excluded, write, &mut calls).await;
            // If one of these fails, the lease runs out by itself.
            match (&written, granted) {
                (Ok(Written::Failed(_)), Some(lease)) => drop(map.revoke(lease, calls.next()).await),
                // The marker keeps clients from the lease, and it no longer counts among the map's.
                (Ok(_), Some(lease)) => {
                    let marker = Put { lease: Some(lease), ..Put::new(lease.expiry_key(), "") };
                    drop(map.put(marker, None, calls.deadline.call(None)).await);
                }
                (Err(_), _) | (_, None) => {}
            }
            written
        }
    }
}

/// Deletes a key. Of one that is absent no condition is judged: it could not be deleted without any (RFC 9110 §13.2.1).
pub(crate) async fn delete(
    map: &dyn Map,
    key: String,
    plan: Plan,
    mut calls: Calls,
) -> Result<Written, KvError> {
    let expected = match plan {
        Plan::OneOf(expected) => expected,
        Plan::NoneOf(mut excluded) => {
            excluded.retain(|expect| *expect != Expect::Absent);
            let write = Operation::Delete { key: key.clone() };
            return unless(map, &key, excluded, write, &mut calls).await;
        }
    };
    let mut last = Written::Failed(None);
    for expect in expected {
        last = match map.delete(key.clone(), expect, calls.next()).await? {
            DeleteOutcome::Deleted { index } => return Ok(Written::Deleted(index)),
            DeleteOutcome::Absent { index } | DeleteOutcome::Conflict { present: None, index } => {
                Written::Absent(index)
            }
            DeleteOutcome::Conflict { present: Some(present), .. } => Written::Failed(Some(present.index)),
        };
    }
    Ok(last)
}

/// Writes unless one of the conditions holds. Only the last is judged in the step that writes: an index that a key did not have before, it will
/// not have again.
async fn unless(
    map: &dyn Map,
    key: &str,
    mut excluded: Vec<Expect>,
    write: Operation,
    calls: &mut Calls,
) -> Result<Written, KvError> {
    let compare = |expect| vec![Compare { key: key.to_owned(), expect }];
    let last = excluded.pop();
    for expect in excluded {
        let asked = Txn { compare: compare(expect), ..Txn::default() };
        if map.txn(asked, calls.next()).await?.succeeded {
            return Ok(Written::Failed(None));
        }
    }
    let txn = match last {
        Some(expect) => Txn { compare: compare(expect), then: Vec::new(), otherwise: vec![write] },
        None => Txn { then: vec![write], ..Txn::default() },
    };
    let TxnOutcome { results, index, .. } = map.txn(txn, calls.next()).await?;
    Ok(match results.first() {
        Some(OperationResult::Put { created: true }) => Written::Created(index),
        Some(OperationResult::Put { created: false }) => Written::Replaced(index),
        Some(OperationResult::Delete { existed: true }) => Written::Deleted(index),
        Some(OperationResult::Delete { existed: false }) => Written::Absent(index),
        Some(OperationResult::Get(_)) | None => Written::Failed(None),
    })
}
