//! Delivers a reminder at its date, and never after it was cancelled.

use std::time::Duration;

use synod_protocols::shard::MessageId;

use crate::services::entities::hosting::region::Region;
use crate::services::entities::persistence::annotations::changes_of;
use crate::services::entities::persistence::change::{EntityAction, ShardChange, size_of_all};

/// A reminder that would be later than its date by more than this is set anew.
const LATENESS_MAX: Duration = Duration::from_secs(1);

/// Whether a message may be handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validity {
    /// It is no reminder, or one that stands.
    Valid,
    Cancelled,
    /// It is a reminder that this round may cancel.
    After(u64),
}

impl Region {
    /// `changed` is the last round that changed the message's entity.
    pub(crate) fn validity(&self, letter: MessageId, changed: u64) -> Validity {
        if letter.sender != self.own_sender {
            return Validity::Valid;
        }
        let round = changed.max(self.redated);
        match self.journal.inspect(|journal| journal.outbox().is_cancelled(letter.number)) {
            Some(true) => Validity::Cancelled,
            Some(false) if !self.owner.is_settled(round) => Validity::After(round),
            Some(false) | None => Validity::Valid,
        }
    }

    /// At the start of a tenure, sets reminders anew that have a date: the log's time stood still while the shard had no leader.
    pub(crate) fn redate(&mut self) {
        let now_ms = u64::try_from(self.host.system.env().clock.wall().as_millis()).unwrap_or(u64::MAX);
        let late: Vec<_> = self.journal.inspect(|journal| {
            let dated = journal.outbox().dated().filter_map(|((entity, name), due, posted, date_ms)| {
                let after_ms = date_ms.saturating_sub(now_ms);
                let is_late = journal.time().after(Duration::from_millis(after_ms) + LATENESS_MAX) < due;
                let remind = || EntityAction::Remind {
                    name: name.clone(),
                    after_ms,
                    posted: posted.clone(),
                    date_ms: Some(date_ms),
                };
                is_late.then(|| (entity.clone(), remind()))
            });
            dated.collect()
        });
        for (entity, action) in late {
            let changes: Vec<ShardChange> = changes_of(&entity, action).collect();
            if size_of_all(&changes) <= self.round_bytes_max {
                self.redated = self.gather(changes);
            }
        }
    }
}
