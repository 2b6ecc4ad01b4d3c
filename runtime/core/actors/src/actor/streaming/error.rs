//! The error that ends a stream before its end.

use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_wire::error::{AskError, Cause};

/// Why a stream has ended early. The items before it have arrived in order, and no item follows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire, thiserror::Error)]
#[non_exhaustive]
pub enum StreamError {
    /// The source of [`Scope::try_stream`](crate::actor::Scope::try_stream) gave an error with this text.
    #[error("the source of the stream has failed: {0}")]
    Source(String),
    /// The source has stopped, has panicked or cannot be reached, or an item cannot travel.
    /// The outcome is *unknown*, because the source may have produced further items.
    #[error("the stream has broken off: {0}")]
    Broken(AskError),
}

impl StreamError {
    pub(super) const fn broken(cause: Cause) -> Self {
        Self::Broken(AskError::unknown(cause))
    }
}
