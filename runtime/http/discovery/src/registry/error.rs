//! The error of a change of the registry.

use synod::error::Outcome;
use synod::services::rows::RowsError;

/// A change of the registry that failed. [`RegistryError::outcome`] says whether it may have taken effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// The request breaks a rule or a limit. The text names the field.
    #[error("{0}")]
    Invalid(String),
    /// The id of the instance belongs to another service or client, or that of a check to another instance.
    #[error("{0}")]
    Conflict(String),
    /// No instance has this id.
    #[error("no instance has the id {0:?}")]
    NoInstance(String),
    /// No check has this id.
    #[error("no check has the id {0:?}: register its instance again")]
    NoCheck(String),
    /// The registry has its maximum number of instances.
    #[error("the registry holds {0} instances, the maximum: deregister some")]
    Full(usize),
    /// This node has not read the registry yet, because no majority answers.
    #[error("this node has not read the registry yet: check that a majority of the voters runs")]
    NotSynced,
    /// The first map did not answer.
    #[error(transparent)]
    Rows(#[from] RowsError),
    /// The HTTP request that caused the change may only read.
    #[error("this request may only read")]
    ReadOnly,
}

impl RegistryError {
    /// Whether the change may have taken effect.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Rows(error) => error.outcome(),
            Self::Invalid(_)
            | Self::Conflict(_)
            | Self::NoInstance(_)
            | Self::NoCheck(_)
            | Self::Full(_)
            | Self::NotSynced
            | Self::ReadOnly => Outcome::NotExecuted,
        }
    }
}
