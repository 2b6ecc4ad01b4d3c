//! The error that ends a live read.

use synod_wire::error::{AskError, Cause};

use crate::messages::index_error::IndexError;

/// Why a live read has ended. It had no effect. A read waits while its entity has no host, so that is no error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LiveReadError {
    /// The message fails, as it would without a live read.
    #[error("{0:#}")]
    Ask(AskError),
    /// The target is no stored entity, or its host lacks the kind or the method.
    #[error("the host lacks this kind of stored entities, or this method: check the names, or upgrade it")]
    Unsupported,
    /// The method has tried to persist, write a row, send or remind.
    #[error("the method would change its entity: a live read needs a method that only reads")]
    NotReadOnly,
    /// A followed method reads several pages, a descending one, or rows only by `iter`.
    #[error("a method can be followed only if it reads one page of a collection, in ascending order")]
    NotFollowable,
    /// The follower has to begin again. Its cursor is from before a restore or a forced recovery, so it may have rows that no longer exist.
    /// Or the collection has got a new row below the cursor, which the follower lacks.
    #[error(
        "the entity was restored after this cursor, or has a new row below it: drop the rows that you have, and follow without a cursor"
    )]
    Restored,
    /// The query of a live list fails, as it would without a live read. An open list waits while its index is built or has no host.
    #[error("{0}")]
    Query(IndexError),
    /// This node or the host has reached its limit of memory for live reads.
    #[error("there are too many live reads: try again later, or at another node")]
    Overloaded,
    /// The node is short of memory for live reads, and this HTTP client or its address has more than its share.
    #[error("this client has more than its share of live reads: close some, or ask for smaller answers")]
    AboveShare,
}

impl LiveReadError {
    pub(super) const fn of(cause: Cause) -> Self {
        if matches!(cause, Cause::Unsupported) {
            Self::Unsupported
        } else {
            Self::Ask(AskError::not_executed(cause))
        }
    }
}
