//! The error of an operation on a cluster's cache.

use std::error::Error;
use std::sync::Arc;

use synod_protocols::coherence::{CallFailure, KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// Why an operation on a cluster's cache failed. Nothing changed, except after [`CacheError::Unknown`].
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CacheError {
    /// The owner cannot be reached, has no lease, or is taking the key over; or this node has ended.
    #[error("the key's owner is not available")]
    Unavailable,
    /// The write was sent, and no answer came. It may have taken effect, or may still.
    #[error("the key's owner did not confirm the write in time")]
    Unknown,
    /// Too many requests of this node wait for owners or loaders.
    #[error("too many requests wait for other nodes or for loaders")]
    Busy,
    /// A key or value exceeds its limit.
    #[error("a key has at most {KEY_BYTES_MAX} bytes, and a write {VALUE_BYTES_MAX}")]
    TooLarge,
    /// One write names keys of different owners.
    #[error("the keys have different owners: give them the same {{tag}}")]
    SeveralOwners,
    /// A key or value cannot be encoded, or the value does not read back.
    #[error("the key or value does not fit its type: {0}")]
    Encoding(String),
    /// The loader failed. All callers on this node that waited for it get the error.
    #[error("cannot load the value: {0}")]
    Load(#[source] Arc<dyn Error + Send + Sync>),
    /// The loader was cancelled after `load_timeout`.
    #[error("the loader took longer than load_timeout")]
    LoadTimeout,
    /// The HTTP request that caused the write may only read.
    #[error("this request may only read")]
    ReadOnly,
}

impl From<CallFailure> for CacheError {
    fn from(failure: CallFailure) -> Self {
        match failure {
            CallFailure::Unavailable => Self::Unavailable,
            CallFailure::Unknown => Self::Unknown,
            CallFailure::Busy => Self::Busy,
            CallFailure::TooLarge => Self::TooLarge,
            CallFailure::SeveralOwners => Self::SeveralOwners,
        }
    }
}
