//! Lists the sends and reminders whose handlers have returned `Err`.
//!
//! They are not repeated, because their handlers have decided. Only this node's memory has the list.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::messages::admin::FailedSend;

/// Maximum number of receivers that a shard lists.
const RECEIVERS_MAX: usize = 32;
/// How long a receiver is listed after its last `Err`.
const LISTED_PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// One entry for each receiver, with the time of its last `Err`. The oldest comes first.
#[derive(Default)]
pub(super) struct UnreadErrors(VecDeque<(FailedSend, Instant)>);

impl UnreadErrors {
    pub(super) fn listed(&self) -> impl Iterator<Item = FailedSend> {
        self.0.iter().filter(|(_, last)| last.elapsed() < LISTED_PERIOD).map(|(send, _)| send.clone())
    }

    pub(super) fn remove(&mut self, entity: &str) -> Option<FailedSend> {
        let position = self.0.iter().position(|(send, _)| send.entity == entity)?;
        self.0.remove(position).map(|(send, _)| send)
    }

    pub(super) fn add(&mut self, shard: u32, entity: &str) {
        let attempts = self.remove(entity).map_or(1, |earlier| earlier.attempts.saturating_add(1));
        if self.0.len() == RECEIVERS_MAX {
            self.0.pop_front();
        }
        let cause = "returned_error".to_owned();
        let send = FailedSend { shard, number: 0, entity: entity.to_owned(), cause, attempts };
        self.0.push_back((send, Instant::now()));
    }
}
