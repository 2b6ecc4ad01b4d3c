//! The cache's clock: that of a node's environment, or tokio's, which tests can stop.

use std::sync::Arc;

use synod_protocols::Timestamp;
use tokio::time::Instant;

use crate::env::Clock;

/// Where the time comes from.
pub(crate) enum Time {
    /// Time since this instant.
    Tokio(Instant),
    /// A clock that the program gives.
    Given(Arc<dyn Clock>),
}

impl Time {
    pub(crate) fn now(&self) -> Timestamp {
        match self {
            Self::Tokio(origin) => Timestamp::default().after(origin.elapsed()),
            Self::Given(clock) => clock.now(),
        }
    }
}
