//! Logs and lists the sends and reminders whose handlers have returned `Err`.
//!
//! They are not repeated, because their handlers have decided. Only this node's memory has the list.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::services::entities::hosting::region::Region;
use crate::services::entities::messages::admin::FailedSend;
use crate::services::entities::workflow_steps::error::shortened;
use crate::wire::json::untyped::json_of;

/// Maximum number of receivers that a shard lists.
const RECEIVERS_MAX: usize = 32;
/// How long a receiver is listed after its last `Err`.
const LISTED_PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// One entry for each receiver, with the time of its last `Err`. The oldest comes first.
#[derive(Default)]
pub(super) struct UnreadErrors(VecDeque<(FailedSend, Instant)>);

impl Region {
    #[cold]
    pub(super) fn report_unread_error(&mut self, entity: &str, message: u32, answer: &[u8]) {
        let node = self.host.system.name();
        let method = self.message_id(entity, message).unwrap_or_default();
        let answer = shortened(json_of(answer).unwrap_or_default());
        tracing::warn!(%node, entity, method, answer, "a send or reminder has returned an error, and is not repeated");
        self.unread_errors.add(self.settings.shard, entity);
    }
}

impl UnreadErrors {
    pub(super) fn listed(&self) -> impl Iterator<Item = FailedSend> {
        self.0.iter().filter(|(_, last)| last.elapsed() < LISTED_PERIOD).map(|(send, _)| send.clone())
    }

    pub(super) fn remove(&mut self, entity: &str) -> Option<FailedSend> {
        let position = self.0.iter().position(|(send, _)| send.entity == entity)?;
        self.0.remove(position).map(|(send, _)| send)
    }

    fn add(&mut self, shard: u32, entity: &str) {
        let attempts = self.remove(entity).map_or(1, |earlier| earlier.attempts.saturating_add(1));
        if self.0.len() == RECEIVERS_MAX {
            self.0.pop_front();
        }
        let cause = "returned_error".to_owned();
        let send = FailedSend { shard, number: 0, entity: entity.to_owned(), cause, attempts };
        self.0.push_back((send, Instant::now()));
    }
}
