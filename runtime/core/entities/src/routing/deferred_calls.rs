//! The messages of a queue whose entities stay locked. They wait aside in their order, while messages to other entities go on.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use synod_actors::entity_name::EntityName;
use tokio::time::Instant;

use crate::routing::call_bundle::Queued;
use crate::routing::fair_order::renumber;

/// The delay before they are sent again.
pub(super) const DEFERRAL: Duration = Duration::from_millis(50);
/// What each message adds to it, and the maximum of that.
const ADDED: (Duration, Duration) = (Duration::from_micros(50), Duration::from_secs(1));

#[derive(Default)]
pub(super) struct DeferredCalls {
    pub(super) calls: Vec<Queued>,
    pub(super) bytes: usize,
    entities: BTreeSet<EntityName>,
    since: Option<Instant>,
}

impl DeferredCalls {
    pub(super) fn has(&self, entity: &str) -> bool {
        self.entities.contains(entity)
    }

    pub(super) fn add(&mut self, queued: Queued) {
        self.since.get_or_insert_with(Instant::now);
        self.entities.insert(queued.envelope.entity.clone());
        self.bytes += queued.size();
        self.calls.push(Queued { is_again: true, is_deferred: true, ..queued });
    }

    /// `None` if there is no message.
    pub(super) fn due(&self) -> Option<Instant> {
        Some(self.since? + DEFERRAL + (ADDED.0 * self.calls.len() as u32).min(ADDED.1))
    }

    /// Gives the new order of a queue: messages to other entities, and then these.
    ///
    /// With `last`, the queue's last number, these get new numbers.
    pub(super) fn release(mut self, waiting: VecDeque<Queued>, last: Option<&mut u64>) -> Vec<Queued> {
        let mut all = self.take_followers(waiting);
        if let Some(last) = last {
            renumber(&mut self.calls, last, &|queued| queued.is_doubtful);
        }
        all.append(&mut self.calls);
        all
    }

    /// The same for a backlog, through which these messages have waited once already.
    pub(super) fn release_to_front(
        mut self,
        waiting: VecDeque<Queued>,
        last: Option<&mut u64>,
    ) -> Vec<Queued> {
        let others = self.take_followers(waiting);
        self.calls.extend(others);
        if let Some(last) = last {
            renumber(&mut self.calls, last, &|queued| queued.is_doubtful);
        }
        self.calls
    }

    /// Adds the waiting messages to the same entities, and returns the others.
    fn take_followers(&mut self, waiting: VecDeque<Queued>) -> Vec<Queued> {
        let (behind, others): (Vec<_>, Vec<_>) =
            waiting.into_iter().partition(|it| self.has(&it.envelope.entity));
        behind.into_iter().for_each(|queued| self.add(queued));
        self.calls.sort_unstable_by_key(|queued| queued.number);
        others
    }
}
