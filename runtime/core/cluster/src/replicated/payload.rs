//! The encoding of commands and results in the log and on the wire: one tag byte, then MessagePack.
//!
//! What the node that leads cannot read it does not propose. A replica that finds such a payload in the log all the same, for a later version
//! proposed it, stops before it: a form that older versions cannot read is to be used only once every member runs a version that can.

use bytes::{BufMut, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::{EncodeError, Form, Unwritten, decode, encode, encode_within};

/// The form of commands and queries.
const FORM: u8 = 1;
/// Room made before encoding, so that most commands need no more.
const USUAL_COMMAND: usize = 128;
/// Longer payloads were not made by us.
const PAYLOAD_BYTES: usize = 256 << 20;

const REPLY: u8 = 0;
const STALE: u8 = 2;
const EXPIRED: u8 = 3;
const REUSED: u8 = 4;
const NOT_KEPT: u8 = 5;

/// What became of a command in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogResult {
    /// It took effect, this time or at an earlier attempt; its encoded reply.
    Reply(Bytes),
    /// It took effect, or did not, in a way that only another version can tell.
    Unreadable,
    /// Whether an earlier attempt took effect is no longer known; this one did not.
    Stale,
    /// Its session is not known; it did not take effect.
    Expired,
    /// Another command took effect under its tag; it did not.
    Reused,
    /// It took effect, and its reply is not to be had: it was too long to be remembered, or it cannot be encoded.
    NotKept,
}

impl LogResult {
    /// Writes a result of at most `most` bytes that bears a reply, or that there was one.
    ///
    /// What cannot be encoded counts as too long: what a replica remembers must not depend on how much of it somebody wanted to hear.
    pub(crate) fn put_reply<T: Serialize>(reply: &T, most: usize, out: &mut BytesMut) {
        let start = out.len();
        out.put_u8(REPLY);
        if let Err(unwritten) = encode_within(reply, Form::Compact, out, most - 1) {
            if let Unwritten::Refused(error) = unwritten {
                tracing::error!(%error, "a command took effect, and its reply cannot be encoded");
            }
            out.truncate(start);
            out.put_u8(NOT_KEPT);
        }
    }

    pub(crate) const fn stale() -> Bytes {
        Bytes::from_static(&[STALE])
    }

    pub(crate) const fn expired() -> Bytes {
        Bytes::from_static(&[EXPIRED])
    }

    pub(crate) const fn reused() -> Bytes {
        Bytes::from_static(&[REUSED])
    }

    pub(crate) const fn not_kept() -> Bytes {
        Bytes::from_static(&[NOT_KEPT])
    }

    /// Reads a result.
    pub(crate) fn read(result: &Bytes) -> Self {
        match result.first() {
            Some(&REPLY) => Self::Reply(result.slice(1..)),
            Some(&STALE) => Self::Stale,
            Some(&EXPIRED) => Self::Expired,
            Some(&REUSED) => Self::Reused,
            Some(&NOT_KEPT) => Self::NotKept,
            Some(_) | None => Self::Unreadable,
        }
    }
}

/// A command or query as it travels.
pub fn pack<T: Serialize>(value: &T) -> Result<Bytes, EncodeError> {
    let mut out = BytesMut::with_capacity(USUAL_COMMAND);
    out.put_u8(FORM);
    encode(value, Form::Compact, &mut out)?;
    Ok(out.freeze())
}

/// The encoding of the command or query that `payload` holds; `None` when this version does not know its form.
pub fn body(payload: &[u8]) -> Option<&[u8]> {
    let (&form, body) = payload.split_first()?;
    (form == FORM && body.len() <= PAYLOAD_BYTES).then_some(body)
}

/// The command or query that `payload` holds; `None` when this version cannot read it.
pub(crate) fn unpack<T: DeserializeOwned>(payload: &[u8]) -> Option<T> {
    decode(body(payload)?, PAYLOAD_BYTES).ok()
}

/// The reply of a command that took effect, if this version can read it.
pub fn reply_in<T: DeserializeOwned>(result: &Bytes) -> Option<T> {
    match LogResult::read(result) {
        LogResult::Reply(reply) => read(&reply),
        LogResult::Unreadable
        | LogResult::Stale
        | LogResult::Expired
        | LogResult::Reused
        | LogResult::NotKept => None,
    }
}

/// The reply or answer in `bytes`.
pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    decode(bytes, PAYLOAD_BYTES).ok()
}
