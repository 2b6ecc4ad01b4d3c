//! A ready-made replicated service: an ordered map with compare-and-set, transactions, leases and watches.

mod command;
mod error;
mod expiry;
mod handle;
mod lease;
mod limits;
mod lookup;
mod machine;
mod map;
mod model;
mod node;
mod owner;
mod plain_put;
mod row;
mod snapshot;
mod sorted_rows;
#[cfg(test)]
mod tests;
mod uncounted;
mod watch;

pub use command::{Answer, Command, Query, Reply};
pub use error::{BadKey, KvCause, KvError};
pub use handle::Kv;
pub(crate) use handle::{receives_changes, receives_entries};
pub use limits::KvLimits;
pub(crate) use machine::is_needed_by_nodes;
pub use map::{Map, RANGE_BYTES, TXN_READ_BYTES};
pub use model::MEMBER_KEYS;
pub use model::system_prefix;
pub(crate) use model::{CACHE_KEYS, RESERVED_ROWS, ROW_KEYS};
pub use model::{
    Call, Compare, Consistency, DeleteOutcome, Event, EventKind, Expect, GROUP_KEYS, KEY_LIMIT, KeyValue,
    LeaseId, LeaseState, Leased, Operation, OperationResult, Put, PutOutcome, Range, Read, Txn, TxnOutcome,
    VALUE_LIMIT, Versioned,
};
pub use owner::LeaseOwner;
pub use snapshot::visit_snapshot;
pub use watch::WatchStream;
