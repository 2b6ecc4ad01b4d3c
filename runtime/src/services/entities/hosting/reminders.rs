//! Delivers a reminder at its date, and never after it was cancelled.

use std::time::Duration;

use synod_protocols::shard::MessageId;

use crate::services::entities::hosting::region::Region;
use crate::services::entities::hosting::reminder_scan::{LATENESS_MAX, ReminderScan, ScanStep, read_step};
use crate::services::entities::persistence::annotations::changes_of;
use crate::services::entities::persistence::change::{EntityAction, ShardChange, size_of_all};
use crate::services::entities::persistence::far_reminders::{FAR_BYTES_MAX, far_mark};

/// The time between two scans: a third of the delay from which a reminder is far.
const INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The same after a scan that could not read everything.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A shard with fewer reminders keeps them in memory, and needs no scans.
const REMINDERS_MIN: usize = 64;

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
        let round = changed.max(self.reminders.redated);
        match self.journal.inspect(|journal| journal.outbox().is_cancelled(letter.number)) {
            Some(true) => Validity::Cancelled,
            // That also keeps jobs off, because a reminder starts their tasks.
            Some(false) if self.host.kinds.settings.is_trial_copy() => Validity::Cancelled,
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
            if size_of_all(&changes) <= self.settings.round_bytes_max {
                self.reminders.redated = self.gather(changes);
            }
        }
    }

    /// Begins a scan if one is due, or takes its next step.
    pub(super) fn scan_reminders(&mut self) {
        let Some(tenure) = self.owner.tenure().filter(|_| !self.is_full()) else { return };
        let Some(scan) = &mut self.reminders.running else { return self.begin_scan() };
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
            if region.tenure == Some(tenure) {
                region.end_step(step.and_then(Result::ok));
            }
        });
    }

    fn begin_scan(&mut self) {
        let (system, scans) = (&self.host.system, &self.reminders);
        let (is_marked, count) =
            self.journal.inspect(|it| (it.far_marked().is_some(), it.outbox().reminder_count()));
        let may_mark = || system.is_upgrade_finished() && self.settings.round_bytes_max >= 2 * FAR_BYTES_MAX;
        let interval = if scans.has_skipped { RETRY_DELAY } else { INTERVAL };
        if (is_marked || (scans.has_seen_far && count >= REMINDERS_MIN && may_mark()))
            && scans.ended.is_none_or(|ended| system.core.now().since(ended) >= interval)
        {
            let began_ms = system.env().clock.wall().as_millis() as u64;
            let round = self.gather([far_mark()]);
            self.reminders.has_skipped = false;
            self.reminders.running = Some(ReminderScan { round, began_ms, ..ReminderScan::default() });
            self.work();
        }
    }

    fn end_step(&mut self, step: Option<ScanStep>) {
        let Some(scan) = self.reminders.running.take().filter(|_| self.owner.tenure().is_some()) else {
            return;
        };
        let (found, last, has_skipped) = step.unwrap_or((Vec::new(), None, true));
        self.reminders.has_skipped |= has_skipped;
        for (record, reminder) in found.into_iter().filter(|(record, _)| !scan.is_outdated(record)) {
            self.gather([reminder.load(record)]);
        }
        if last.is_some() {
            self.reminders.running = Some(ReminderScan { last, is_reading: false, ..scan });
            self.scan_reminders();
        } else {
            self.reminders.ended = Some(self.host.system.core.now());
        }
        self.work();
    }
}
