//! Listing and compare-and-set of encoded rows, under any key of the first map.
//!
//! [`Rows`](crate::rows::Rows) rests on them, and so do the services whose rows have keys and formats of their own.

use std::time::Duration;

use bytes::Bytes;
use synod_protocols::LogIndex;

use crate::kv::{
    Call, Compare, Consistency, DeleteOutcome, Expect, KeyValue, Kv, KvError, Operation, Put, PutOutcome,
    Range, Txn,
};

/// Maximum number of rows in one read.
pub(crate) const PAGE: usize = 1000;

/// A new value for a row that was last written at `before`, or is absent for `None`.
#[derive(Clone)]
pub struct ConditionalWrite {
    pub key: String,
    pub before: Option<LogIndex>,
    pub value: Bytes,
}

/// All rows whose keys begin with `prefix`, in order. Each page is a linearizable read.
pub async fn list(map: &Kv, prefix: &str) -> Result<Vec<KeyValue>, KvError> {
    let mut rows: Vec<KeyValue> = Vec::new();
    loop {
        let range =
            Range { prefix: prefix.to_owned(), after: rows.last().map(|row| row.key.clone()), limit: PAGE };
        let page = map.range(range, Consistency::Linearizable).await?.value;
        // A page may be short because its values are large: only an empty one is the last.
        if page.is_empty() {
            return Ok(rows);
        }
        rows.extend(page);
    }
}

/// Writes or deletes a row if it was last written at `before`, or is absent for `None`. Returns whether it did.
pub async fn compare_and_set(
    map: &Kv,
    key: &str,
    before: Option<LogIndex>,
    value: Option<Bytes>,
    deadline: Duration,
) -> Result<bool, KvError> {
    Ok(write_if_unchanged(map, key, before, value, deadline).await?.is_some())
}

/// Like [`compare_and_set`], but returns the log index of the write.
pub(crate) async fn write_if_unchanged(
    map: &Kv,
    key: &str,
    before: Option<LogIndex>,
    value: Option<Bytes>,
    deadline: Duration,
) -> Result<Option<LogIndex>, KvError> {
    let (expect, call) = (before.map_or(Expect::Absent, Expect::Index), Call { deadline, ..Call::default() });
    Ok(match value {
        Some(value) => match map.put(Put { expect, ..Put::new(key, value) }, call).await? {
            PutOutcome::Created { index } | PutOutcome::Replaced { index } => Some(index),
            PutOutcome::Conflict { .. } => None,
        },
        None => match map.delete(key, expect, call).await? {
            DeleteOutcome::Deleted { index } => Some(index),
            DeleteOutcome::Absent { index } if before.is_none() => Some(index),
            DeleteOutcome::Absent { .. } | DeleteOutcome::Conflict { .. } => None,
        },
    })
}

/// Writes all these rows, unless one of them has changed. Returns whether it did.
pub async fn write_together(map: &Kv, writes: Vec<ConditionalWrite>) -> Result<bool, KvError> {
    let mut txn = Txn { compare: Vec::new(), then: Vec::new(), otherwise: Vec::new() };
    for ConditionalWrite { key, before, value } in writes {
        txn.compare.push(Compare { key: key.clone(), expect: before.map_or(Expect::Absent, Expect::Index) });
        txn.then.push(Operation::Put { key, value, lease: None });
    }
    Ok(txn.then.is_empty() || map.txn(txn, Call::default()).await?.succeeded)
}
