//! [`ClosureEpoch`]: whether a cluster is closed for writes.

use serde::{Deserialize, Serialize};

/// The reason for a refused write.
pub const CLOSED_FOR_WRITES: &str = "the cluster is closed for writes until `synod writes open`";

/// Counts the closings and openings of one cluster. It is odd while that is closed, and the highest one holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClosureEpoch(u32);

impl ClosureEpoch {
    pub const fn is_closed(self) -> bool {
        self.0 & 1 == 1
    }

    pub const fn closed(self) -> Self {
        Self(self.0 | 1)
    }

    pub const fn opened(self) -> Self {
        Self(self.0.saturating_add(self.0 & 1))
    }

    pub(super) const fn is_zero(&self) -> bool {
        self.0 == 0
    }
}
