//! The error of reading or changing a register. It says whether the register may have changed.

use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_protocols::Outcome;
use synod_protocols::paxos::registers::Refusal;
use synod_wire::error::AskError;

use crate::driver::CommandError;

/// A request that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire, thiserror::Error)]
#[error("{cause}")]
pub struct RegisterError {
    /// What was wrong.
    pub cause: RegisterCause,
    /// Whether the register may have been changed.
    pub outcome: Outcome,
}

/// What was wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire, thiserror::Error)]
pub enum RegisterCause {
    /// No majority of the members answered in time.
    #[error("no majority of the store's members answered in time")]
    NoMajority,
    /// Other clients changed the register so often that the fate of this change is forgotten.
    #[error("others changed the register meanwhile, and whether this change took effect is forgotten")]
    Overtaken,
    /// The key breaks a rule.
    #[error("bad key: {0}")]
    BadKey(String),
    /// The value is too large.
    #[error("{size} bytes exceed the limit of {limit}")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// Too much waits for this node already.
    #[error("too much is waiting")]
    Busy,
    /// The node does not serve the store any more, or its disk has failed.
    #[error("the store has stopped on this node")]
    Stopped,
    /// The members of the store change already.
    #[error("the members of the store change already")]
    Changing,
    /// A node that is to be a member does not answer. The members stay as they are.
    #[error(
        "{0} cannot become a member: it does not run this store, or still deletes what it kept as an earlier member"
    )]
    Missing(String),
    /// No member could be asked.
    #[error("no member of the store could be asked: {0}")]
    Link(String),
}

impl RegisterError {
    pub(super) const fn not_executed(cause: RegisterCause) -> Self {
        Self { cause, outcome: Outcome::NotExecuted }
    }
}

impl From<Refusal> for RegisterError {
    fn from(refusal: Refusal) -> Self {
        let cause = match refusal {
            Refusal::NoQuorum(_) => RegisterCause::NoMajority,
            Refusal::Overtaken => RegisterCause::Overtaken,
            Refusal::Failed(_) => RegisterCause::Stopped,
            Refusal::Changing => RegisterCause::Changing,
            Refusal::Missing(node) => RegisterCause::Missing(node.to_string()),
        };
        Self { cause, outcome: refusal.outcome() }
    }
}

impl From<CommandError> for RegisterError {
    fn from(error: CommandError) -> Self {
        let cause = match error {
            CommandError::Busy => RegisterCause::Busy,
            CommandError::NoSuchMachine | CommandError::Stopped | CommandError::Lost => {
                RegisterCause::Stopped
            }
        };
        Self { cause, outcome: error.outcome() }
    }
}

impl From<AskError> for RegisterError {
    fn from(error: AskError) -> Self {
        Self { cause: RegisterCause::Link(error.cause.to_string()), outcome: error.outcome }
    }
}
