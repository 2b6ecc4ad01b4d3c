//! The lock that all sends to a node's queues pass. The last step of a drain closes it, so that no message stays on the removed disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::RwLock;

/// A send holds the read lock until its message is accepted, so the write lock pauses all sends.
pub(super) type SharedIntake = Arc<RwLock<Intake>>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Intake {
    #[default]
    Open,
    Closed,
}

/// How long an attempt of a drain pauses the sends, so that queues under steady load become empty.
///
/// It doubles whenever each queue has had a confirmation. So it outgrows slow receivers, and stays short while a queue has none.
pub(super) struct DrainPause {
    length: Duration,
    /// The number of confirmed messages of each queue, when the pause got its length.
    confirmed: Option<BTreeMap<String, u64>>,
}

impl Default for DrainPause {
    fn default() -> Self {
        Self { length: Duration::from_secs(1), confirmed: None }
    }
}

impl DrainPause {
    /// The length for the next attempt. `confirmed` has the queues with a backlog.
    pub(super) fn next(&mut self, confirmed: BTreeMap<String, u64>) -> Duration {
        let before = self.confirmed.get_or_insert_with(|| confirmed.clone());
        let has_advanced = |(queue, count): (&String, &u64)| before.get(queue) != Some(count);
        if !confirmed.is_empty() && confirmed.iter().all(has_advanced) {
            self.length = self.length.saturating_mul(2);
            *before = confirmed;
        }
        self.length
    }
}
