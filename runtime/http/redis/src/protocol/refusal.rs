//! The errors of commands, in the words of Redis.

use std::borrow::Cow;

use synod::node::GroupError;
use synod::protocols::Outcome;
use synod::services::caches::CacheError;
use synod::services::kv::{KvCause, KvError};
use synod_http::internal::Fault;

use crate::protocol::reply::{REPLY_BYTES_MAX, Reply};

/// An error for a client. It begins with a code in capitals, by which libraries know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal(pub(crate) Cow<'static, str>);

/// What becomes of a command.
pub(crate) type CommandResult = Result<Reply, Refusal>;

impl Refusal {
    pub(crate) const SYNTAX: Self = Self::of("ERR syntax error");
    pub(crate) const WRONG_TYPE: Self =
        Self::of("WRONGTYPE Operation against a key holding the wrong kind of value");
    pub(crate) const NOT_A_NUMBER: Self = Self::of("ERR value is not an integer or out of range");
    pub(crate) const NOT_A_FLOAT: Self = Self::of("ERR value is not a valid float");
    pub(crate) const NO_SUCH_KEY: Self = Self::of("ERR no such key");

    /// What a cache cannot do in one step.
    pub(crate) const SEVERAL_OWNERS: Self = Self::of(
        "CROSSSLOT the keys have different owners: give them one {tag}, or set redis.cache_splits_transactions to run MULTI key by key",
    );
    pub(crate) const TOO_MUCH_FOR_CACHE: Self = Self::of(
        "ERR a step in a cache writes at most 1000000 bytes: send less at a time, or set redis.cache_splits_transactions to run MULTI key by key",
    );
    pub(crate) const REPLY_TOO_LARGE: Self = Self::of(
        "ERR the reply and the values behind it would take more than 64 MiB, or 2 s to compute: nothing changed; ask for less at a time",
    );

    /// Fixed words.
    pub(crate) const fn of(words: &'static str) -> Self {
        Self(Cow::Borrowed(words))
    }

    /// Words made for the occasion.
    pub(crate) fn new(words: impl Into<String>) -> Self {
        Self(Cow::Owned(words.into()))
    }

    /// A command has too few or too many arguments.
    pub(crate) fn arity(command: &str) -> Self {
        Self::new(format!("ERR wrong number of arguments for '{command}' command"))
    }
}

impl From<Refusal> for Reply {
    fn from(Refusal(words): Refusal) -> Self {
        Self::Error(words)
    }
}

/// What the map did not do. The first word tells a client whether it may simply try again.
impl From<KvError> for Refusal {
    fn from(error: KvError) -> Self {
        let KvError { cause, outcome } = &error;
        match (outcome, cause) {
            (Outcome::Unknown, _) => Self::new(format!("UNKNOWN the write may have taken effect: {cause}")),
            (
                Outcome::NotExecuted,
                KvCause::NoLeader
                | KvCause::Busy
                | KvCause::NoSpace
                | KvCause::Timeout
                | KvCause::Link(_)
                | KvCause::Stopped,
            ) => Self::new(format!("TRYAGAIN nothing changed: {cause}")),
            (Outcome::NotExecuted, KvCause::TooLarge { limit: REPLY_BYTES_MAX, .. }) => Self::REPLY_TOO_LARGE,
            (Outcome::NotExecuted, KvCause::LeaseLimit) => Self::new(format!(
                "ERR {cause}: more than 100000 times to live need all members up and on version 0.2 or later"
            )),
            (Outcome::NotExecuted, _) => Self::new(format!("ERR {cause}")),
        }
    }
}

impl From<CacheError> for Refusal {
    fn from(error: CacheError) -> Self {
        Self::new(match error {
            CacheError::SeveralOwners => return Self::SEVERAL_OWNERS,
            CacheError::TooLarge => return Self::TOO_MUCH_FOR_CACHE,
            CacheError::Unknown => format!("UNKNOWN the write may have taken effect: {error}"),
            CacheError::Unavailable | CacheError::Busy => format!("TRYAGAIN nothing changed: {error}"),
            _ => format!("ERR {error}"),
        })
    }
}

impl From<GroupError> for Refusal {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::List(error) => error.into(),
            error => Self::new(format!("ERR {error}")),
        }
    }
}

/// What HTTP refuses, too.
impl From<Fault> for Refusal {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Map(error) => error.into(),
            Fault::Forbidden(words) => Self::new(format!("NOPERM {words}")),
            fault => Self::new(format!("ERR {fault}")),
        }
    }
}
