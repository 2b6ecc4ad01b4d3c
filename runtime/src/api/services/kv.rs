//! A ready-made replicated service: an ordered map with compare-and-set, transactions, leases and watches.
//!
//! [`Map`] is the state machine that every replica runs, [`Kv`] the handle that callers hold.

pub use synod_cluster::kv::{
    BadKey, Call, Compare, Consistency, DeleteOutcome, Event, EventKind, Expect, KeyValue, Kv, KvCause,
    KvError, KvLimits, LeaseId, LeaseOwner, LeaseState, Leased, Map, Operation, OperationResult, Put,
    PutOutcome, Range, Read, Txn, TxnOutcome, Versioned, WatchStream,
};
