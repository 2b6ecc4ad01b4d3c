//! Delivers a reminder at its date, and never after it was cancelled.

use synod_protocols::shard::MessageId;

use crate::host::region::Region;
use crate::host::reminder_scan::{ReminderScan, ScanStep, read_step};
use crate::host::reminder_timing::ReminderTiming;
use crate::persistence::far_reminders::far_mark;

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
        for changes in self.reminder_timing().late() {
            self.tenure.reminders.redated = self.gather(changes);
        }
    }

    /// Sets a sent reminder anew if its date has not come. Returns whether it did.
    fn postpone_if_early(&mut self, number: u64) -> bool {
        self.reminder_timing().early(number).map(|changes| self.gather(changes)).is_some()
    }

    pub(super) fn reminder_timing(&mut self) -> ReminderTiming<'_> {
        let Self { host, journal, owner, settings, tenure, .. } = self;
        ReminderTiming {
            host,
            journal,
            owner,
            round_bytes_max: settings.round_bytes_max,
            upkeep: &mut tenure.reminders,
        }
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
        let timing = self.reminder_timing();
        if timing.is_scan_due() {
            let began_ms = timing.wall_ms();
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
