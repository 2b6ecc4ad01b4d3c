//! The messages between the machines of one store. Keys in them are users' keys; ranges are of stored keys.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::context::Context;
use crate::store::quorum::command::{KeyWrite, RequestOptions, StoreRefusal};
use crate::store::quorum::layout::Layout;
use crate::store::quorum::merkle::{DigestKind, Subtree};
use crate::store::quorum::record::{Horizon, KeyRange};
use crate::store::version::{Stamp, Versions};
use crate::types::NodeId;

/// A message, with the state of its sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub(super) epoch: u64,
    pub(super) generation: u64,
    pub(super) floor: Stamp,
    pub(super) body: MessageBody,
    /// Only a holder sends one.
    #[serde(default)]
    pub(super) horizon: Option<Horizon>,
    #[serde(default)]
    pub(super) relayed: u64,
}

/// An `id` is chosen by the node that asks, and repeated in the answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum MessageBody {
    /// Asks for a key's versions, and perhaps for a ticket to forward a write with.
    Get {
        id: u64,
        key: Bytes,
        wants_ticket: bool,
    },
    Got {
        id: u64,
        versions: Versions,
        ticket: Option<u64>,
    },
    /// Versions to merge, from a request that began in `generation`.
    Put {
        id: u64,
        key: Bytes,
        versions: Versions,
        generation: u64,
    },
    Stored {
        id: u64,
    },
    /// Asks a replica to coordinate a write. A ticket is valid once, so a duplicate does nothing.
    Forward {
        id: u64,
        ticket: u64,
        key: Bytes,
        write: KeyWrite,
        options: RequestOptions,
    },
    Forwarded {
        id: u64,
        result: Result<Context, StoreRefusal>,
    },
    /// Asks for the digests of a subtree's children.
    Compare {
        id: u64,
        subtree: Subtree,
        #[serde(default)]
        kind: DigestKind,
    },
    Digests {
        id: u64,
        digests: Vec<u64>,
        #[serde(default)]
        kind: DigestKind,
    },
    /// Asks for the first keys of a range, except those with these digests.
    Pull {
        id: u64,
        range: KeyRange,
        have: Vec<u64>,
        #[serde(default)]
        kind: DigestKind,
    },
    /// `last` is the stored key at which the page ends, if the range goes on.
    Pulled {
        id: u64,
        entries: Vec<(Bytes, Versions)>,
        last: Option<Bytes>,
    },
    /// Asks the receiver to compare its tree with that of each other member.
    Sync {
        id: u64,
        timeout: Duration,
    },
    Synced {
        id: u64,
        missed: Vec<NodeId>,
    },
    /// The receiver cannot do that now.
    Refused {
        id: u64,
    },
    /// The records of the sender do not count in this epoch, so a comparison with it cannot succeed.
    NoHolder {
        id: u64,
    },
    /// The sender is alive. It is clean if it has no hints, and no requests from earlier generations.
    Report {
        is_clean: bool,
        /// Whether it has yet to fetch the writes that it missed from the receiver.
        #[serde(default)]
        awaits_comparison: bool,
    },
    /// Tombstones that may go, with their digests.
    Collect {
        tombstones: Vec<(Bytes, u64)>,
    },
    Layout(Box<Layout>),
}

impl Message {
    /// The name of its kind, for traces and tests.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self.body {
            MessageBody::Get { .. } => "get",
            MessageBody::Got { .. } => "got",
            MessageBody::Put { .. } => "put",
            MessageBody::Stored { .. } => "stored",
            MessageBody::Forward { .. } => "forward",
            MessageBody::Forwarded { .. } => "forwarded",
            MessageBody::Compare { .. } => "compare",
            MessageBody::Digests { .. } => "digests",
            MessageBody::Pull { .. } => "pull",
            MessageBody::Pulled { .. } => "pulled",
            MessageBody::Sync { .. } => "sync",
            MessageBody::Synced { .. } => "synced",
            MessageBody::Refused { .. } | MessageBody::NoHolder { .. } => "refused",
            MessageBody::Report { .. } => "report",
            MessageBody::Collect { .. } => "collect",
            MessageBody::Layout(_) => "layout",
        }
    }

    /// Its approximate size, encoded.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let of_bound = |bound: &Option<Bytes>| bound.as_ref().map_or(0, Bytes::len);
        32 + match &self.body {
            MessageBody::Get { key, .. } => key.len(),
            MessageBody::Got { versions, .. } => versions.bytes(),
            MessageBody::Put { key, versions, .. } => key.len() + versions.bytes(),
            MessageBody::Forward { key, write, .. } => 64 + key.len() + of_bound(&write.value),
            MessageBody::Digests { digests, .. } => 9 * digests.len(),
            MessageBody::Pull { range, have, .. } => {
                range.after.len() + of_bound(&range.upto) + 9 * have.len()
            }
            MessageBody::Pulled { entries, last, .. } => {
                of_bound(last) + entries.iter().map(|(key, it)| key.len() + it.bytes()).sum::<usize>()
            }
            MessageBody::Collect { tombstones } => tombstones.iter().map(|(key, _)| key.len() + 9).sum(),
            MessageBody::Layout(layout) => 96 * layout.holders().len(),
            MessageBody::Forwarded { .. } | MessageBody::Synced { .. } => 32,
            MessageBody::Stored { .. }
            | MessageBody::Compare { .. }
            | MessageBody::Sync { .. }
            | MessageBody::Refused { .. }
            | MessageBody::NoHolder { .. }
            | MessageBody::Report { .. } => 0,
        }
    }
}
