//! The error of an operation on a document.

use actix_web::http::StatusCode;
use synod::error::{Outcome, outcome_text};
use synod::services::kv::KvCause;
use synod::services::rows::RowsError;
use synod_http::HttpError;

/// Maximum number of characters that are kept of a parser's or a program's message.
const REASON_CHARS_MAX: usize = 300;

/// A failed operation of the configuration centre. [`DocumentError::outcome`] says whether it may have changed the document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DocumentError {
    /// A name, comment, rule or document is not allowed. The text says why.
    #[error("{0}")]
    Invalid(String),
    /// The text is not valid in its format, or does not fit the type.
    #[error("line {line}: {reason}")]
    #[non_exhaustive]
    Parse {
        /// The line, from 1.
        line: usize,
        /// The parser's message.
        reason: String,
    },
    /// The document or its version does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The document is not at the version that [`WriteOptions::if_version`](super::WriteOptions::if_version) names.
    #[error("the document was not changed: its version is {present}, not {expected} (0 means no document)")]
    #[non_exhaustive]
    Conflict {
        /// The version in the condition.
        expected: u64,
        /// The document's version, or 0.
        present: u64,
    },
    /// The operation does not apply to the present release of the document.
    #[error("{0}")]
    Release(String),
    /// The document is too large, or there are too many.
    #[error("{0}")]
    Limit(String),
    /// The first map did not answer, or other writers kept changing the document.
    #[error("cannot use the configuration centre: {reason} ({})", outcome_text(*outcome))]
    #[non_exhaustive]
    Unavailable {
        /// What failed.
        reason: String,
        /// Whether the document may have changed.
        outcome: Outcome,
    },
}

impl DocumentError {
    /// Whether the operation may have changed the document.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        if let Self::Unavailable { outcome, .. } = self { *outcome } else { Outcome::NotExecuted }
    }

    pub(super) fn absent(name: &str) -> Self {
        Self::NotFound(format!("there is no document {name}"))
    }

    pub(super) fn not_executed(reason: impl Into<String>) -> Self {
        Self::Unavailable { reason: reason.into(), outcome: Outcome::NotExecuted }
    }

    /// A failure of a step that does not change the document itself.
    pub(super) fn before_write(error: RowsError) -> Self {
        Self::of_rows(error, Outcome::NotExecuted)
    }

    pub(super) fn of_write(error: RowsError) -> Self {
        let outcome = error.outcome();
        Self::of_rows(error, outcome)
    }

    fn of_rows(error: RowsError, outcome: Outcome) -> Self {
        let RowsError::Map(error) = error else {
            return Self::Unavailable { reason: error.to_string(), outcome };
        };
        if matches!(error.cause, KvCause::TooLarge { .. }) {
            return Self::Limit(format!("the document does not fit into a value of the first map: {error}"));
        }
        Self::Unavailable { reason: error.to_string(), outcome }
    }
}

impl From<DocumentError> for HttpError {
    fn from(error: DocumentError) -> Self {
        let status = match error {
            DocumentError::Invalid(_) | DocumentError::Parse { .. } => StatusCode::BAD_REQUEST,
            DocumentError::NotFound(_) => StatusCode::NOT_FOUND,
            DocumentError::Conflict { .. } => StatusCode::PRECONDITION_FAILED,
            DocumentError::Release(_) => StatusCode::CONFLICT,
            DocumentError::Limit(_) => StatusCode::PAYLOAD_TOO_LARGE,
            DocumentError::Unavailable { .. } => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, &error).with_outcome(error.outcome())
    }
}

/// A short line without control characters. Messages of parsers quote the document.
pub(super) fn one_line(reason: &str) -> String {
    let mut characters = reason.chars().map(|it| if it.is_control() { ' ' } else { it });
    let mut line: String = characters.by_ref().take(REASON_CHARS_MAX).collect();
    line.extend(characters.next().map(|_| '…'));
    line
}
