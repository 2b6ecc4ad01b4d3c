//! Decides which reminders are off their dates or overdue, and when a scan for far ones is due. It changes no record.

use std::time::Duration;

use synod_actors::entity_name::kind_of;
use synod_cluster::replicated::Replicated;
use synod_protocols::shard::Owner;

use crate::host::region::{HeldReply, HostContext};
use crate::host::reminder_scan::{ChangedReminders, INTERVAL, LATENESS_MAX, ReminderUpkeep};
use crate::persistence::annotations::changes_of;
use crate::persistence::change::{EntityAction, ShardChange, size_of_all};
use crate::persistence::far_reminders::FAR_BYTES_MAX;
use crate::persistence::journal::Journal;
use crate::persistence::outbox::OutboxMessage;

/// The time until the next scan after one that could not read everything.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A shard with fewer reminders keeps them in memory, and needs no scans.
const REMINDERS_MIN: usize = 64;
/// A reminder is a problem if it is still not handled after so many ticks.
const OVERDUE_TICKS: u32 = 30;

/// The parts of a region that the decisions need.
pub(super) struct ReminderTiming<'a> {
    pub(super) host: &'a HostContext,
    pub(super) journal: &'a Replicated<Journal>,
    pub(super) owner: &'a Owner<ShardChange, HeldReply>,
    pub(super) round_bytes_max: usize,
    pub(super) upkeep: &'a mut ReminderUpkeep,
}

impl ReminderTiming<'_> {
    /// For each reminder in memory that would come after its date, the changes that set it anew.
    pub(super) fn late(&self) -> Vec<Vec<ShardChange>> {
        let now_ms = self.wall_ms();
        self.journal.inspect(|journal| {
            let mut staged = ChangedReminders::default();
            self.owner.unapplied(journal.succession()).for_each(|change| staged.note(change));
            let dated = journal.outbox().dated().filter_map(|((owner, name), due, posted, date_ms)| {
                let left = Duration::from_millis(date_ms.saturating_sub(now_ms));
                let is_late =
                    journal.time().after(left + LATENESS_MAX) < due && !staged.contains(owner, name);
                is_late.then(|| self.dated_reminder((owner, name), posted, date_ms, now_ms))?
            });
            dated.collect()
        })
    }

    /// The changes that set a sent reminder anew, if its date has not come.
    pub(super) fn early(&self, number: u64) -> Option<Vec<ShardChange>> {
        let now_ms = self.wall_ms();
        self.journal.inspect(|journal| {
            let date_ms = journal.outbox().future_date(number, now_ms)?;
            let (name, posted) = journal.outbox().due_reminder(number)?;
            self.dated_reminder((&posted.to, name), posted, date_ms, now_ms)
        })
    }

    /// Reports a reminder that stays unhandled, as when its handler keeps panicking. Call it once a tick.
    pub(super) fn report_overdue(&mut self) {
        let earlier = self.upkeep.oldest_due.take();
        if self.owner.tenure().is_none() || self.host.system.is_closed_for_writes() {
            return;
        }
        self.upkeep.oldest_due = self.journal.inspect(|journal| {
            let number = journal.outbox().first_due_reminder()?;
            let ticks = earlier.filter(|(known, _)| *known == number).map_or(0, |(_, ticks)| ticks + 1);
            let (reminder, OutboxMessage { to: entity, .. }) = journal.outbox().due_reminder(number)?;
            if ticks == OVERDUE_TICKS {
                tracing::warn!(node = %self.host.system.name(), entity, reminder, "a reminder is overdue");
            }
            if ticks >= OVERDUE_TICKS {
                self.host.refusals.note_overdue_reminder(kind_of(entity));
            }
            Some((number, ticks))
        });
    }

    pub(super) fn is_scan_due(&self) -> bool {
        let (is_marked, count) =
            self.journal.inspect(|it| (it.far_marked().is_some(), it.outbox().reminder_count()));
        let may_mark = self.round_bytes_max >= 2 * FAR_BYTES_MAX;
        let interval = if self.upkeep.has_skipped { RETRY_DELAY } else { INTERVAL };
        (is_marked || (self.upkeep.has_seen_far && count >= REMINDERS_MIN && may_mark))
            && self.upkeep.ended.is_none_or(|ended| self.host.system.core.now().since(ended) >= interval)
    }

    pub(super) fn wall_ms(&self) -> u64 {
        u64::try_from(self.host.system.env().clock.wall().as_millis()).unwrap_or(u64::MAX)
    }

    /// The changes that set a reminder for its date. `None` if they do not fit into a round.
    fn dated_reminder(
        &self,
        (owner, name): (&str, &str),
        posted: &OutboxMessage,
        date_ms: u64,
        now_ms: u64,
    ) -> Option<Vec<ShardChange>> {
        let (after_ms, posted) = (date_ms.saturating_sub(now_ms), posted.clone());
        let remind = EntityAction::Remind { name: name.to_owned(), after_ms, posted, date_ms: Some(date_ms) };
        let changes = Vec::from_iter(changes_of(owner, remind));
        (size_of_all(&changes) <= self.round_bytes_max).then_some(changes)
    }
}
