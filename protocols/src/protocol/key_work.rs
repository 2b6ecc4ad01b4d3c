//! Requests to the store of records by key, which exists beside the log.
//!
//! For machines with very many small records, of which few are in use at a time. A machine keeps its records either in the log or by key.

use bytes::Bytes;

use crate::types::{RequestId, WriteId};

/// Something to be done with a record that has a key; `R` is its protocol's record.
#[derive(Clone, Debug)]
pub enum KeyWork<R> {
    /// Keep a record under a key, in place of the one that is there. A write like any other, in the same order.
    Put {
        /// This write's id.
        id: WriteId,
        /// The key.
        key: Bytes,
        /// The record.
        record: R,
    },
    /// Forget the record of a key. A write like any other, in the same order.
    Delete {
        /// This write's id.
        id: WriteId,
        /// The key.
        key: Bytes,
    },
    /// Read the record of a key; answered by [`crate::Input::Fetched`]. It may miss writes that are not durable yet: a machine holds on to
    /// those.
    Get {
        /// The request's id.
        request: RequestId,
        /// The key.
        key: Bytes,
    },
    /// List the first keys after one, in order; answered by [`crate::Input::Listed`]. It may miss writes that are not durable yet.
    List {
        /// The request's id.
        request: RequestId,
        /// The key before the first one wanted.
        after: Bytes,
        /// Maximum number of keys.
        limit: usize,
    },
}
