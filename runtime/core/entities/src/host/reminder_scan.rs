//! Finds the far reminders that are due soon. The owner scans when its tenure begins, and then at intervals.
//!
//! A scan begins with a round of its own. It reads all changes before that round, and skips the reminders that later ones concern.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use synod_protocols::{LogTime, Timestamp};

use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::far_reminders::{FAR_DELAY, FarReminder, is_far};
use crate::persistence::outbox::later;
use crate::persistence::side_records::{FAR_REMINDERS, entity_of, split_owner};
use crate::persistence::table::run_scan::ScanLoss;
use crate::persistence::table::view::{ScannedRecord, TableView};
use crate::persistence::tombstones::TOMBSTONES;

/// The time between two scans: a third of the delay from which a reminder is far.
pub(super) const INTERVAL: Duration = Duration::from_secs(10 * 60);
/// A reminder that would be later than its date by more than this is set anew.
pub(super) const LATENESS_MAX: Duration = Duration::from_secs(1);
/// About how many bytes one step reads.
const STEP_BYTES: usize = 128 << 10;

/// What one tenure has done to keep reminders on time.
#[derive(Default)]
pub(crate) struct ReminderUpkeep {
    /// The last round that set reminders anew for their dates.
    pub(super) redated: u64,
    /// The lowest offset of the wall clock from the monotonic one since that round.
    pub(super) wall_offset: Duration,
    /// After a step forward: the last round that may have counted from the earlier date.
    pub(super) stepped: Option<u64>,
    /// The skipped time of a simulation that the log time has followed.
    pub(super) skipped: Duration,
    /// The number of the oldest reminder that is due and not handled, and for how many ticks it has been that.
    pub(super) oldest_due: Option<(u64, u32)>,
    pub(super) has_seen_far: bool,
    /// When the last scan ended.
    pub(super) ended: Option<Timestamp>,
    /// Whether the latest scan could not read everything.
    pub(super) has_skipped: bool,
    pub(super) running: Option<ReminderScan>,
}

#[derive(Default)]
pub(super) struct ReminderScan {
    pub(super) round: u64,
    /// The date in milliseconds, shortly before that round.
    pub(super) began_ms: u64,
    pub(super) is_reading: bool,
    pub(super) last: Option<String>,
    /// Since that round.
    pub(super) changed: ChangedReminders,
}

/// The reminders that some changes set or cancel. Holds the keys of single ones, deleted owners, and tombstones.
#[derive(Default)]
pub(super) struct ChangedReminders(BTreeSet<String>);

/// The records of reminders that are due soon, where the scan continues, and whether it skipped unreadable ones.
pub(super) type ScanStep = (Vec<(String, FarReminder)>, Option<String>, bool);

impl ReminderUpkeep {
    /// Call it with all changes that the owner gathers.
    pub(crate) fn note(&mut self, changes: &[ShardChange]) {
        for change in changes {
            let ShardChange::Entity { deed, .. } = change else { continue };
            self.has_seen_far |= matches!(deed, EntityAction::Remind { after_ms, .. } if is_far(*after_ms));
            if let Some(scan) = &mut self.running {
                scan.changed.note(change);
            }
        }
    }
}

impl ReminderScan {
    pub(super) fn is_outdated(&self, record: &str) -> bool {
        let (owner, name) = split_owner(record);
        self.changed.contains(owner, name)
    }
}

impl ChangedReminders {
    pub(super) fn note(&mut self, change: &ShardChange) {
        let ShardChange::Entity { name: owner, deed } = change else { return };
        if matches!(deed, EntityAction::Delete) || owner.starts_with(TOMBSTONES) {
            self.0.insert(owner.clone());
        } else if let EntityAction::Remind { name, .. } | EntityAction::Forget(name) = deed {
            self.0.insert(Self::key(owner, name));
        }
    }

    pub(super) fn contains(&self, owner: &str, name: &str) -> bool {
        let tombstone = [TOMBSTONES, entity_of(owner)].concat();
        self.0.contains(&Self::key(owner, name)) || self.0.contains(owner) || self.0.contains(&tombstone)
    }

    /// No owner has such a name, and no two reminders share it.
    fn key(owner: &str, name: &str) -> String {
        format!("{FAR_REMINDERS}{} {owner}{name}", owner.len())
    }
}

/// The log reached `now` at the date `now_ms` or a little later. Blocks.
pub(super) fn read_step(
    table: &TableView,
    last: Option<&str>,
    now: LogTime,
    now_ms: u64,
) -> io::Result<ScanStep> {
    let (mut found, mut bytes, has_skipped) = (Vec::new(), 0, Cell::new(false));
    let mut skip = |_: ScanLoss<'_>| -> io::Result<()> {
        has_skipped.set(true);
        Ok(())
    };
    let mut visit = |scanned: ScannedRecord<'_>| -> io::Result<ControlFlow<()>> {
        let Ok(record) = scanned.record() else {
            has_skipped.set(true);
            return Ok(ControlFlow::Continue(()));
        };
        let mut reminder = FarReminder::of(&record)?;
        // The log's time stood still while the shard had no leader.
        let dated = reminder.date_ms.map(|date_ms| later(now, date_ms.saturating_sub(now_ms)));
        reminder.due = dated.filter(|dated| dated.after(LATENESS_MAX) < reminder.due).unwrap_or(reminder.due);
        if reminder.due <= now.after(FAR_DELAY) {
            found.push((scanned.name.to_owned(), reminder));
        }
        bytes += scanned.name.len() + record.bytes().len();
        Ok(if bytes < STEP_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    };
    let last = table.scan_readable(FAR_REMINDERS, last, &mut visit, &mut skip)?;
    Ok((found, last, has_skipped.get()))
}
