//! The lock that all sends to a node's queues pass. The last step of a drain closes it, so that no message stays on the removed disk.

use std::sync::Arc;

use tokio::sync::RwLock;

/// A send holds the read lock until its message is accepted, so the write lock pauses all sends.
pub(super) type SharedIntake = Arc<RwLock<Intake>>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Intake {
    #[default]
    Open,
    Closed,
}
