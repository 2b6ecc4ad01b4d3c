//! The encoded commands, queries and answers of the map.
//!
//! A form that stands in logs is never changed: a changed form is another variant at the end.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::kv::model::{
    DeleteOutcome, Expect, KeyValue, LeaseId, Leased, Operation, Put, PutOutcome, Range, Txn, TxnOutcome,
    Versioned,
};

/// Changes the map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Writes a key.
    Put(Put),
    /// Deletes a key.
    Delete {
        /// The key.
        key: String,
        /// What has to hold.
        expect: Expect,
    },
    /// Several steps as one.
    Txn(Txn),
    /// Grants a lease.
    Grant {
        /// Its time to live.
        ttl: Duration,
    },
    /// Puts off a lease's end.
    KeepAlive(LeaseId),
    /// Ends a lease.
    Revoke(LeaseId),
    /// Writes a key that vanishes after a time.
    PutFor {
        /// The key.
        key: String,
        /// The value.
        value: Bytes,
        /// What has to hold.
        expect: Expect,
        /// Its time to live.
        ttl: Duration,
    },
}

/// What stands in logs beside [`Command`], which is public and cannot grow. Earlier versions stop before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Extension {
    /// A command for which times to live do not count among the leases.
    Uncounted(Command),
}

impl Command {
    /// The keys that it may change by name.
    pub(crate) fn written(&self) -> Vec<&str> {
        match self {
            Self::Put(Put { key, .. }) | Self::Delete { key, .. } | Self::PutFor { key, .. } => vec![key],
            Self::Txn(txn) => txn.then.iter().chain(&txn.otherwise).filter_map(Operation::written).collect(),
            Self::Grant { .. } | Self::KeepAlive(_) | Self::Revoke(_) => Vec::new(),
        }
    }
}

/// The answer to a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// To a put.
    Put(PutOutcome),
    /// To a delete.
    Delete(DeleteOutcome),
    /// To a transaction.
    Txn(TxnOutcome),
    /// A lease was granted.
    Granted(LeaseId),
    /// A lease was kept alive or ended.
    Done,
    /// The lease named does not exist; nothing changed.
    LeaseUnknown,
    /// There are too many leases; nothing changed.
    LeaseLimit,
    /// The values that a transaction would read have so many bytes, which is too much for an answer; nothing changed.
    ReadLimit(u64),
    /// A lease would have too many keys; nothing changed.
    LeaseFull,
}

/// Asks the map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// Reads a key.
    Get(String),
    /// Reads keys in order.
    Range(Range),
    /// Reads several keys at one moment, with their leases.
    Several(Vec<String>),
    /// Counts the keys that a range of all would give.
    Count,
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// To a get.
    Value(Option<Versioned>),
    /// To a range.
    Rows(Vec<KeyValue>),
    /// To a query of several, in their order.
    Several(Vec<Option<Leased>>),
    /// To a count.
    Count(u64),
}
