//! A ready-made replicated service: an ordered map with compare-and-set, transactions, leases and watches.
//!
//! [`Map`] is the state machine that every replica runs, [`Kv`] the handle that callers hold.

pub use synod_cluster::kv::{
    BadKey, Call, Compare, Consistency, DeleteOutcome, Event, EventKind, Expect, GROUP_KEYS, KEY_LIMIT,
    KeyValue, Kv, KvCause, KvError, KvLimits, LeaseId, LeaseOwner, LeaseState, Leased, Map, Operation,
    OperationResult, Put, PutOutcome, RANGE_BYTES, Range, Read, TXN_READ_BYTES, Txn, TxnOutcome, VALUE_LIMIT,
    Versioned, WatchStream,
};
