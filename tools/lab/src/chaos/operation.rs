//! Operations on a key and their replies: reads, writes, conditional writes and deletions. Every value is written once, so
//! that a read says which write it saw.

use serde_json::{Value as Json, json};
use synod::protocols::prng::Prng;

/// What is asked of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyOperation {
    /// Its value.
    Read,
    /// That it has this value from now on.
    Write(u64),
    /// That it has this value if it is as a client saw it, or still has no value.
    CompareAndSet(Option<SeenValue>, u64),
    /// That it has no value from now on.
    Delete,
}

/// A value, as a client saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeenValue {
    pub(crate) value: u64,
    /// The version that a register had with it.
    pub(crate) version: Option<u64>,
}

/// What a client was told in the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The value that was read, or that there was none to delete.
    Value(Option<u64>),
    /// It is written.
    Done,
    /// Whether the key had the expected value.
    Swapped(bool),
    /// Nothing happened, and never will.
    Nothing(String),
    /// It may have happened, or may yet.
    Unknown(String),
}

impl KeyOperation {
    /// Draws an operation about a key in which a client has last seen `seen`; `fresh` gives a value that was never written.
    pub(super) fn draw(prng: &mut Prng, seen: Option<SeenValue>, fresh: impl FnOnce() -> u64) -> Self {
        match prng.below(20) {
            0..8 => Self::Read,
            8..14 => Self::CompareAndSet(seen, fresh()),
            14..19 => Self::Write(fresh()),
            _ => Self::Delete,
        }
    }

    /// Its name in a history, where a deletion writes null.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write(_) | Self::Delete => "write",
            Self::CompareAndSet(..) => "cas",
        }
    }

    /// Its value in a history.
    pub(super) fn value(self) -> Json {
        match self {
            Self::Read | Self::Delete => Json::Null,
            Self::Write(value) => json!(value),
            Self::CompareAndSet(expected, new) => json!([expected.map(|seen| seen.value), new]),
        }
    }

    /// What the key held when it was answered, as far as the answer tells.
    pub(crate) const fn holds(self, reply: &Reply) -> Option<Option<u64>> {
        match (self, reply) {
            (_, Reply::Value(value)) => Some(*value),
            (Self::Write(value), Reply::Done) | (Self::CompareAndSet(_, value), Reply::Swapped(true)) => {
                Some(Some(value))
            }
            (Self::Delete, Reply::Done) => Some(None),
            _ => None,
        }
    }
}
