//! A message of a transaction, and the messages that one handler includes in its transaction.
//!
//! Outboxes and histories store them by position or by name. So add fields only at the end, and rename none.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One message of a transaction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TransactionCall {
    /// Its place as the caller wrote it. Included calls follow those of the caller.
    pub(crate) position: u8,
    pub(crate) entity: String,
    pub(crate) message: u32,
    pub(crate) body: Bytes,
    /// Whether its answer is a `Result`.
    pub(crate) is_fallible: bool,
    pub(crate) ranks_last: bool,
}

/// The calls that one handler has included.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Inclusion {
    /// The position of the handler's own call.
    pub(crate) by: u8,
    pub(crate) calls: Vec<TransactionCall>,
    /// The handler's results of `Live::new_unique_id`. Its next run gets the same ones, so that it can include the same calls.
    pub(crate) ids: Vec<u64>,
}

impl TransactionCall {
    /// About how many bytes it takes in a chain.
    pub(crate) fn size(&self) -> usize {
        16 + self.entity.len() + self.body.len()
    }

    /// Whether the two differ at most in their positions.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.entity == other.entity && self.message == other.message && self.body == other.body
    }
}

impl Inclusion {
    /// About how many bytes it adds to a chain, which carries each included call twice.
    pub(crate) fn size(&self) -> usize {
        2 * self.calls.iter().map(TransactionCall::size).sum::<usize>() + 9 * self.ids.len()
    }
}
