//! The error of an operation on rows.

use synod_protocols::Outcome;
use synod_wire::error::outcome_text;

use crate::kv::KvError;

/// A failed operation on rows. [`RowsError::outcome`] says whether it may have changed a row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RowsError {
    /// The first map did not answer, or refused the key or the size of the value.
    #[error("the first map: {0} ({outcome})", outcome = outcome_text(.0.outcome))]
    Map(#[from] KvError),
    /// Other writers changed the row before each attempt of an update. Nothing changed.
    #[error("the row {key:?} was not updated, because others kept changing it: try again")]
    #[non_exhaustive]
    Contended {
        /// The row's key within its service.
        key: String,
    },
    /// The stored value does not fit the type. Nothing changed.
    #[error("cannot read the row {key:?} as this version's type: {reason}")]
    #[non_exhaustive]
    Decode {
        /// The row's key within its service.
        key: String,
        /// The decoder's message.
        reason: String,
    },
    /// The value cannot be encoded, or does not read back. Nothing changed.
    #[error("the row {key:?} was not updated, because its value cannot be stored: {reason}")]
    #[non_exhaustive]
    Encode {
        /// The row's key within its service.
        key: String,
        /// The encoder's or decoder's message.
        reason: String,
    },
}

impl RowsError {
    /// Whether the operation may have changed a row.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Map(error) => error.outcome,
            Self::Contended { .. } | Self::Decode { .. } | Self::Encode { .. } => Outcome::NotExecuted,
        }
    }
}
