//! Delivers a reminder at its date, and never after it was cancelled.

use std::time::Duration;

use synod_actors::entity_name::kind_of;
use synod_protocols::shard::MessageId;

use crate::host::region::Region;
use crate::host::reminder_scan::{
    ChangedReminders, INTERVAL, LATENESS_MAX, ReminderScan, ScanStep, read_step,
};
use crate::persistence::annotations::changes_of;
use crate::persistence::change::{EntityAction, ShardChange, size_of_all};
use crate::persistence::far_reminders::{FAR_BYTES_MAX, far_mark};
use crate::persistence::outbox::OutboxMessage;

/// The time until the next scan after one that could not read everything.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A shard with fewer reminders keeps them in memory, and needs no scans.
const REMINDERS_MIN: usize = 64;
/// A reminder is a problem if it is still not handled after so many ticks.
const OVERDUE_TICKS: u32 = 30;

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
    /// `changed` is the last round that changed the message's entity. A reminder that has come before its date is replaced.
    pub(crate) fn validity(&mut self, letter: MessageId, changed: u64) -> Validity {
        if letter.sender != self.own_sender {
            return Validity::Valid;
        }
        let round = changed.max(self.tenure.reminders.redated);
        match self.journal.inspect(|journal| journal.outbox().is_cancelled(letter.number)) {
            Some(true) => Validity::Cancelled,
            // That also keeps jobs off, because a reminder starts their tasks.
            Some(false) if self.host.kinds.settings.is_trial_copy() => Validity::Cancelled,
            Some(false) if !self.owner.is_settled(round) => Validity::After(round),
            Some(false) if self.postpone_if_early(letter.number) => Validity::Cancelled,
            Some(false) | None => Validity::Valid,
        }
    }

    /// Sets the reminders in memory anew that would come after their dates.
    pub(super) fn redate(&mut self) {
        let now_ms = self.wall_ms();
        let late: Vec<_> = self.journal.inspect(|journal| {
            let mut staged = ChangedReminders::default();
            self.owner.unapplied(journal.succession()).for_each(|change| staged.note(change));
            let dated = journal.outbox().dated().filter_map(|((owner, name), due, posted, date_ms)| {
                let left = Duration::from_millis(date_ms.saturating_sub(now_ms));
                let is_late =
                    journal.time().after(left + LATENESS_MAX) < due && !staged.contains(owner, name);
                is_late.then(|| dated_reminder((owner, name), posted, date_ms, now_ms))
            });
            dated.collect()
        });
        for changes in late {
            if size_of_all(&changes) <= self.settings.round_bytes_max {
                self.tenure.reminders.redated = self.gather(changes);
            }
        }
    }

    /// Sets a sent reminder anew if its date has not come. Returns whether it did.
    fn postpone_if_early(&mut self, number: u64) -> bool {
        let now_ms = self.wall_ms();
        let changes = self.journal.inspect(|journal| {
            let date_ms = journal.outbox().future_date(number, now_ms)?;
            let (name, posted) = journal.outbox().due_reminder(number)?;
            Some(dated_reminder((&posted.to, name), posted, date_ms, now_ms))
        });
        let fitting = changes.filter(|changes| size_of_all(changes) <= self.settings.round_bytes_max);
        fitting.map(|changes| self.gather(changes)).is_some()
    }

    fn wall_ms(&self) -> u64 {
        u64::try_from(self.host.system.env().clock.wall().as_millis()).unwrap_or(u64::MAX)
    }

    /// Reports a reminder that stays unhandled, as when its handler keeps panicking. Call it once a tick.
    pub(super) fn report_overdue_reminder(&mut self) {
        let earlier = self.tenure.reminders.oldest_due.take();
        if self.owner.tenure().is_none() || self.host.system.is_closed_for_writes() {
            return;
        }
        self.tenure.reminders.oldest_due = self.journal.inspect(|journal| {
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

    /// Begins a scan if one is due, or takes its next step.
    pub(super) fn scan_reminders(&mut self) {
        let Some(tenure) = self.owner.tenure().filter(|_| !self.is_full()) else { return };
        let Some(scan) = &mut self.tenure.reminders.running else { return self.begin_scan() };
        if scan.is_reading || !self.owner.is_settled(scan.round) {
            return;
        }
        scan.is_reading = true;
        let (table, marked) =
            self.journal.inspect(|it| (it.table().freeze(), it.far_marked().unwrap_or_default()));
        let (pages, last, began_ms) = (self.host.pages.clone(), scan.last.clone(), scan.began_ms);
        let reading = async move {
            pages.on_reader(move || read_step(&table, last.as_deref(), marked, began_ms)).await
        };
        self.spawn(reading, move |region, step| {
            if region.tenure.epoch == Some(tenure) {
                region.end_step(step.and_then(Result::ok));
            }
        });
    }

    fn begin_scan(&mut self) {
        let (system, scans) = (&self.host.system, &self.tenure.reminders);
        let (is_marked, count) =
            self.journal.inspect(|it| (it.far_marked().is_some(), it.outbox().reminder_count()));
        let may_mark = self.settings.round_bytes_max >= 2 * FAR_BYTES_MAX;
        let interval = if scans.has_skipped { RETRY_DELAY } else { INTERVAL };
        if (is_marked || (scans.has_seen_far && count >= REMINDERS_MIN && may_mark))
            && scans.ended.is_none_or(|ended| system.core.now().since(ended) >= interval)
        {
            let began_ms = self.wall_ms();
            let round = self.gather([far_mark()]);
            self.tenure.reminders.has_skipped = false;
            self.tenure.reminders.running = Some(ReminderScan { round, began_ms, ..ReminderScan::default() });
            self.work();
        }
    }

    fn end_step(&mut self, step: Option<ScanStep>) {
        let Some(scan) = self.tenure.reminders.running.take().filter(|_| self.owner.tenure().is_some())
        else {
            return;
        };
        let (found, last, has_skipped) = step.unwrap_or((Vec::new(), None, true));
        self.tenure.reminders.has_skipped |= has_skipped;
        for (record, reminder) in found.into_iter().filter(|(record, _)| !scan.is_outdated(record)) {
            self.gather([reminder.load(record)]);
        }
        if let Some(round) = &mut self.tenure.reminders.stepped {
            *round = self.tenure.backlog.last;
        }
        if last.is_some() {
            self.tenure.reminders.running = Some(ReminderScan { last, is_reading: false, ..scan });
            self.scan_reminders();
        } else {
            self.tenure.reminders.ended = Some(self.host.system.core.now());
        }
        self.work();
    }
}

/// The changes that set a reminder for its date.
fn dated_reminder(
    (owner, name): (&str, &str),
    posted: &OutboxMessage,
    date_ms: u64,
    now_ms: u64,
) -> Vec<ShardChange> {
    let after_ms = date_ms.saturating_sub(now_ms);
    let posted = posted.clone();
    changes_of(
        owner,
        EntityAction::Remind { name: name.to_owned(), after_ms, posted, date_ms: Some(date_ms) },
    )
    .collect()
}
