//! Requests of a replicated log besides writes and messages: reading entries back, applying them, and snapshots.
//!
//! Protocols without such a log need not know it. The answers are inputs of the contract, from [`crate::Input::Loaded`] on.

use crate::log::{Entries, SnapshotMeta};
use crate::types::{LogIndex, NodeId, RequestId, WriteId};

/// Something that a replicated log wants done; `M` is its protocol's message.
#[derive(Clone, Debug)]
pub enum LogWork<M> {
    /// Read entries of the log back; answered by [`crate::Input::Loaded`].
    Load {
        /// The request's id.
        request: RequestId,
        /// The first entry wanted.
        from: LogIndex,
        /// The last entry wanted.
        to: LogIndex,
        /// Stop after the entry with which this many bytes are reached; at least one entry is read.
        max_bytes: usize,
    },
    /// Let committed entries take effect on the application, in order; answered by [`crate::Input::Applied`].
    Apply {
        /// Consecutive entries, the first of them next to the last one applied.
        entries: Entries,
    },
    /// Write a snapshot of the application as it is after the last `Apply`; answered by `SnapshotTaken` or `SnapshotFailed`.
    TakeSnapshot {
        /// What the snapshot shall say of itself.
        meta: SnapshotMeta,
    },
    /// Send the newest durable snapshot to a peer's node; answered by [`crate::Input::SnapshotSent`].
    SendSnapshot {
        /// To whom.
        to: NodeId,
        /// What the receiving machine is told with it.
        message: M,
    },
    /// Make the snapshot that was received last from `from` the application's state. A write like any other: durable by itself,
    /// and it forgets the log up to its index (and the whole log when the log does not hold the snapshot's last entry).
    InstallSnapshot {
        /// This write's id.
        id: WriteId,
        /// Whose snapshot.
        from: NodeId,
        /// What it says of itself.
        meta: SnapshotMeta,
    },
    /// Forget the snapshot that was received last from `from`.
    DropSnapshot {
        /// Whose snapshot.
        from: NodeId,
    },
}
