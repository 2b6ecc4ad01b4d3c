//! The log entries by which replicas compare their states, and take the state of one of them. They need format level 4.
//!
//! Only a leader writes one. No caller can, because it is not in the form of a command.

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_protocols::LogIndex;
use synod_wire::{Form, decode, encode};

/// The first byte of the payload. That of a command is 1.
const FORM: u8 = 2;

/// An entry for the replicas themselves. The state machine does not see it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ControlEntry {
    /// Each replica computes the digest of the state that it has here.
    Check,
    /// The digest that the leader computed for a `Check`.
    Verify(LeaderDigest),
    /// Replaces the state, if this entry directly follows the index `after`. Anywhere else it would undo commands.
    Adopt {
        after: LogIndex,
        /// As in a snapshot.
        state: Bytes,
        /// As in a snapshot. `None` if they do not fit into the entry.
        sessions: Option<Bytes>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LeaderDigest {
    /// The index of the `Check`.
    pub(crate) index: LogIndex,
    pub(crate) node: String,
    /// The hash of the state's encoding. The digests of different encodings cannot be compared.
    pub(crate) schema: u64,
    pub(crate) digest: u64,
}

impl ControlEntry {
    #[inline]
    pub(crate) fn is_in(payload: &[u8]) -> bool {
        payload.first() == Some(&FORM)
    }

    /// `None` if this version cannot read it.
    pub(crate) fn unpack(payload: &[u8]) -> Option<Self> {
        decode(payload.strip_prefix(&[FORM])?, payload.len()).ok()
    }

    pub(crate) fn pack(&self) -> Bytes {
        let mut payload = BytesMut::new();
        payload.put_u8(FORM);
        encode(self, Form::Compact, &mut payload).expect("numbers, texts and bytes can be encoded");
        payload.freeze()
    }
}
