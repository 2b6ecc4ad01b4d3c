//! Messages between the hosts of a cache. They may be lost, repeated and reordered.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::roster::RosterEpoch;
use crate::types::{Incarnation, RequestId, number};

/// Maximum length of a key.
pub const KEY_BYTES_MAX: usize = 1_024;
/// Maximum length of a value.
pub const VALUE_BYTES_MAX: usize = 1_000_000;
/// Maximum size of a request. It fits into a frame of 1 MiB.
const REQUEST_BYTES_MAX: usize = 1_040_000;
/// More than the encoding adds to one key of a request.
const OVERHEAD_BYTES: usize = 96;

number!(
    /// Identifies one stored value or one load. Each process counts from a random start, so stamps have no order.
    Stamp,
    "stamp"
);

/// Between two hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// To an owner.
    Ask {
        /// The sender's roster.
        epoch: RosterEpoch,
        /// Grows with each request of the sender.
        id: RequestId,
        /// The process that the request is for.
        to: Incarnation,
        /// The request.
        request: Request,
    },
    /// From an owner.
    Answer {
        /// That of the request.
        epoch: RosterEpoch,
        /// That of the request.
        id: RequestId,
        /// The number of the last invalidation for the receiver.
        sequence: u64,
        /// `None` if the request was refused. It had no effect, and may be sent again.
        response: Option<Response>,
    },
    /// From an owner, to a node that may have a copy.
    Invalidate {
        /// The sender's roster.
        epoch: RosterEpoch,
        /// Counts from 1 for each receiver and epoch.
        sequence: u64,
        /// `None` for all keys of this owner.
        key: Option<Bytes>,
    },
}

/// What an owner is asked to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Answers if the host holds its lease.
    Ping,
    /// Reads a key, of which the sender keeps no copy.
    Peek(Bytes),
    /// Reads a key.
    Get(Bytes),
    /// Reads a key. If it is absent, takes the ticket to load it within this time. A node loads a key once at a time.
    Acquire(Bytes, Duration),
    /// Ends a load. Stores its value, if it has one and the ticket is still valid.
    Fill(Stamp, Mutation),
    /// Makes all changes if all conditions hold. The keys need one owner.
    Write(Vec<Precondition>, Vec<Mutation>),
    /// Removes all entries of a host.
    Clear,
    /// Counts the entries of a host.
    Count,
    /// Lists keys of a host: from this position, and at most so many.
    Scan(u32, u32),
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mutation {
    /// The key.
    pub key: Bytes,
    /// `None` removes the key.
    pub value: Option<Bytes>,
    /// How long the value stays.
    pub life: Life,
}

/// How long a written value stays, unless it is evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Life {
    /// It does not expire.
    Unlimited,
    /// For this time.
    For(Duration),
    /// Until the value that it replaces would have expired.
    AsBefore,
}

/// A key has to be as it was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Precondition {
    /// The key.
    pub key: Bytes,
    /// `None` for an absent key.
    pub stamp: Option<Stamp>,
}

/// The result of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The request took effect.
    Done,
    /// A condition or ticket does not hold. Nothing changed.
    Conflict,
    /// The key has a value.
    Found(Hit),
    /// The key has no value. After [`Request::Acquire`], another node loads it.
    Absent,
    /// The key has no value, and the receiver loads it with this ticket.
    Granted(Stamp),
    /// The number of entries.
    Count(u64),
    /// Keys, and the position of further ones.
    Keys(Vec<Bytes>, Option<u32>),
}

/// A value that was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hit {
    /// The value.
    pub value: Bytes,
    /// Changes with every write of the key.
    pub stamp: Stamp,
    /// The rest of its time to live.
    pub left: Option<Duration>,
}

impl From<Option<Duration>> for Life {
    fn from(time_to_live: Option<Duration>) -> Self {
        time_to_live.map_or(Self::Unlimited, Self::For)
    }
}

impl Message {
    /// The answer to a request that certainly was not sent. Other messages need none.
    #[must_use]
    pub const fn refusal(&self) -> Option<Self> {
        let Self::Ask { epoch, id, .. } = *self else { return None };
        Some(Self::Answer { epoch, id, sequence: 0, response: None })
    }

    /// About how much memory it holds.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Ask { request, .. } => request.bytes(),
                Self::Answer { response: Some(Response::Found(hit)), .. } => hit.value.len(),
                Self::Answer { response: Some(Response::Keys(keys, _)), .. } => {
                    keys.iter().map(|key| key.len() + OVERHEAD_BYTES).sum()
                }
                Self::Answer { .. } => 0,
                Self::Invalidate { key, .. } => key.as_ref().map_or(0, Bytes::len),
            }
    }
}

impl Request {
    /// Counts the entries of a host that have a time to live. Earlier versions answer with an empty page of keys.
    pub const COUNT_EXPIRING: Self = Self::Scan(u32::MAX, 0);

    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let (key, conditions, mutations) = self.parts();
        let conditions = conditions.iter().map(|condition| &condition.key);
        key.into_iter().chain(conditions).chain(mutations.iter().map(|mutation| &mutation.key))
    }

    /// Whether it may be sent again when no answer comes.
    pub(super) const fn is_repeatable(&self) -> bool {
        !matches!(self, Self::Write(..) | Self::Clear)
    }

    pub(super) fn is_too_large(&self) -> bool {
        self.keys().any(|key| key.len() > KEY_BYTES_MAX)
            || self.values().any(|value| value.len() > VALUE_BYTES_MAX)
            || self.bytes() > REQUEST_BYTES_MAX
    }

    pub(super) fn bytes(&self) -> usize {
        self.keys().map(|key| key.len() + OVERHEAD_BYTES).chain(self.values().map(Bytes::len)).sum()
    }

    fn values(&self) -> impl Iterator<Item = &Bytes> {
        self.parts().2.iter().filter_map(|mutation| mutation.value.as_ref())
    }

    fn parts(&self) -> (Option<&Bytes>, &[Precondition], &[Mutation]) {
        match self {
            Self::Peek(key) | Self::Get(key) | Self::Acquire(key, _) => (Some(key), &[], &[]),
            Self::Fill(_, mutation) => (None, &[], std::slice::from_ref(mutation)),
            Self::Write(conditions, mutations) => (None, conditions, mutations),
            Self::Ping | Self::Clear | Self::Count | Self::Scan(..) => (None, &[], &[]),
        }
    }
}
