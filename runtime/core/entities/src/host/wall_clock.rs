//! Keeps a shard's dated reminders in step with the host's wall clock, and lets its log time follow the skips of a simulation.
//!
//! A step forward makes the owner set reminders anew. A step back needs no detection: `reminders` postpones each one that comes early.

use std::time::Duration;

use synod_actors::idle_time::TimeSkips;
use synod_cluster::StateMachine;

use crate::host::region::Region;
use crate::host::reminder_scan::{INTERVAL, LATENESS_MAX};
use crate::persistence::far_reminders::FAR_DELAY;

/// A sleeping group records its log time after a sixtieth of the remaining wait, and at least this often.
const LOG_TIME_LAG_MAX: Duration = Duration::from_secs(30);

impl Region {
    /// Call it when a tenure begins.
    pub(super) fn adopt_wall_clock(&mut self) {
        self.tenure.reminders.skipped = self.skipped_time();
        self.tenure.reminders.wall_offset = self.wall_offset();
        // The log's time stood still while the shard had no leader.
        self.redate();
    }

    /// Call it once a tick.
    pub(super) fn follow_wall_clock(&mut self) {
        if self.owner.tenure().is_none() {
            return;
        }
        self.follow_time_skips();
        let offset = self.wall_offset();
        let upkeep = &mut self.tenure.reminders;
        upkeep.wall_offset = upkeep.wall_offset.min(offset);
        if offset - upkeep.wall_offset > LATENESS_MAX {
            upkeep.wall_offset = offset;
            upkeep.stepped = Some(self.tenure.backlog.last);
        }
        if upkeep.running.is_none() && upkeep.stepped.take_if(|round| self.owner.is_settled(*round)).is_some()
        {
            upkeep.ended = None;
            self.redate();
            self.work();
        }
    }

    pub(super) fn follow_time_skips(&mut self) {
        let skipped = self.skipped_time();
        let span = skipped - std::mem::replace(&mut self.tenure.reminders.skipped, skipped);
        if !span.is_zero() && self.journal.inspect(|journal| journal.wake().is_some()) {
            self.journal.replica().skip_time(span);
            self.tenure.reminders.ended = None;
        }
    }

    /// Tells a simulation how much time it may skip. Call it once a tick.
    pub(super) fn announce_next_timer(&self) {
        let skips = self.host.system.env().clock.time_skips();
        let Some(skips) = skips.filter(|_| self.owner.tenure().is_some()) else { return };
        let failing: usize = self.tenure.outbox.sender.queues().map(|queue| queue.retrying_count()).sum();
        let is_busy = self.tenure.reminders.running.is_some()
            || self.tenure.reminders.stepped.is_some()
            || self.host.workflows.has_running_calls(self.settings.shard);
        self.journal.inspect(|journal| {
            if is_busy || journal.outbox().len() > failing {
                skips.announce(Duration::ZERO);
            }
            if journal.far_marked().is_some() {
                skips.announce(FAR_DELAY - INTERVAL);
            }
            if let Some(due) = journal.outbox().next() {
                let wait = Duration::from_nanos(due.0.saturating_sub(journal.time().0));
                skips.announce(wait - (wait / 60).min(LOG_TIME_LAG_MAX));
            }
        });
    }

    /// The date at which the monotonic clock read zero. Only a step of the wall clock changes it.
    fn wall_offset(&self) -> Duration {
        let clock = &self.host.system.env().clock;
        clock.wall().saturating_sub(Duration::from_nanos(clock.now().0) + self.skipped_time())
    }

    fn skipped_time(&self) -> Duration {
        self.host.system.env().clock.time_skips().map_or(Duration::ZERO, TimeSkips::skipped)
    }
}
