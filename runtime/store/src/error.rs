//! The error of a request to a store. It says whether the request may have had an effect.

use std::fmt::Display;

use actix_web::http::StatusCode;
use synod::driver::CommandError;
use synod::services::Outcome;
use synod::services::registers::{RegisterCause, RegisterError};
use synod::services::rows::RowsError;
use synod_http::HttpError;

/// A request that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
#[non_exhaustive]
pub struct StoreError {
    /// What was wrong.
    pub cause: StoreCause,
    /// Whether the request may have had an effect, or may still have one.
    pub outcome: Outcome,
}

/// What was wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreCause {
    /// No store has this name.
    #[error("there is no store {0}: create it with `synod store create`")]
    NotFound(String),
    /// A name, key, context, quorum or definition breaks a rule.
    #[error("{0}")]
    Invalid(String),
    /// The request does not fit the stores or members that exist.
    #[error("{0}")]
    Refused(String),
    /// The value is too large.
    #[error("the value has {size} bytes, and the limit is {limit}")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// Too few replicas answered in time.
    #[error("{answered} of the {needed} replicas that are needed answered in time")]
    TooFewReplicas {
        /// The number that answered.
        answered: usize,
        /// The number that had to.
        needed: usize,
    },
    /// At `strong`: the key was written since the read that gave the context.
    #[error("the key has changed since its context was read")]
    Outdated,
    /// The key has too many concurrent values.
    #[error("the key has too many siblings: read it, and write with that context")]
    TooManySiblings,
    /// At `causal`: the node did not receive all writes of the context in time.
    #[error("this node lacks writes that the context has seen: ask the node that gave it, or try later")]
    Behind,
    /// At `causal`: writes of the context were lost with the only disk that had them.
    #[error(
        "no node has the writes that the context has seen, because they were lost with a disk: go on without it"
    )]
    ContextLost,
    /// A value does not fit the handle's type.
    #[error("the value does not fit its type: {0}")]
    Value(String),
    /// The store does not work now, or not on this node.
    #[error("{0}")]
    Unavailable(String),
}

impl StoreError {
    pub(crate) fn invalid(reason: impl Display) -> Self {
        StoreCause::Invalid(reason.to_string()).into()
    }

    pub(crate) fn refused(reason: impl Display) -> Self {
        StoreCause::Refused(reason.to_string()).into()
    }

    pub(crate) fn unavailable(reason: impl Display) -> Self {
        StoreCause::Unavailable(reason.to_string()).into()
    }

    /// A machine has answered another question, which none does.
    pub(crate) fn unexpected() -> Self {
        Self::unavailable("the store gave an answer that does not fit the request")
            .with_outcome(Outcome::Unknown)
    }

    pub(crate) fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }
}

/// An error without an effect.
impl From<StoreCause> for StoreError {
    fn from(cause: StoreCause) -> Self {
        Self { cause, outcome: Outcome::NotExecuted }
    }
}

impl From<CommandError> for StoreError {
    fn from(error: CommandError) -> Self {
        let reason = match error {
            CommandError::Busy => "too many requests wait for the store on this node",
            CommandError::NoSuchMachine | CommandError::Stopped | CommandError::Lost => {
                "the store has stopped on this node"
            }
        };
        Self::unavailable(reason).with_outcome(error.outcome())
    }
}

impl From<RegisterError> for StoreError {
    fn from(RegisterError { cause, outcome }: RegisterError) -> Self {
        let cause = match cause {
            RegisterCause::NoMajority => {
                StoreCause::Unavailable("no majority of the voters answered in time".into())
            }
            other => StoreCause::Unavailable(other.to_string()),
        };
        Self { cause, outcome }
    }
}

impl From<RowsError> for StoreError {
    fn from(error: RowsError) -> Self {
        Self::unavailable(format!("the catalogue of stores: {error}")).with_outcome(error.outcome())
    }
}

impl From<StoreError> for HttpError {
    fn from(StoreError { cause, outcome }: StoreError) -> Self {
        let status = match cause {
            StoreCause::NotFound(_) => StatusCode::NOT_FOUND,
            StoreCause::Invalid(_) => StatusCode::BAD_REQUEST,
            StoreCause::Refused(_) | StoreCause::TooManySiblings | StoreCause::ContextLost => {
                StatusCode::CONFLICT
            }
            StoreCause::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            StoreCause::Outdated => StatusCode::PRECONDITION_FAILED,
            StoreCause::Value(_) => StatusCode::INTERNAL_SERVER_ERROR,
            StoreCause::TooFewReplicas { .. } | StoreCause::Behind | StoreCause::Unavailable(_) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
        };
        Self::new(status, cause).with_outcome(outcome)
    }
}
