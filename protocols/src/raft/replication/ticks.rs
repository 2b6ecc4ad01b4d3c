//! Empty entries that carry log time: at the moment that the application waits for, and at intervals until then.
//!
//! A node that restarts knows only the time of its last entry. The intervals bound the time that is lost in this way.

use std::time::Duration;

use crate::log::Body;
use crate::raft::state::{Raft, Timer};
use crate::types::{LogTime, Timestamp};

/// The time between two entries while the application waits.
const INTERVAL: Duration = Duration::from_secs(1);
/// Each entry wakes a sleeping group. So its interval is this part of the remaining wait, up to [`SLEEPING_INTERVAL_MAX`].
const SLEEPING_PARTS: u32 = 60;
const SLEEPING_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// How much later an entry comes while leadership is handed over.
const HANDOVER_PAUSE: Duration = Duration::from_secs(2);

impl Raft {
    /// Appends an empty entry if one is due.
    pub(crate) fn on_tick(&mut self, now: Timestamp) {
        if self.next_tick().is_some_and(|tick| self.log_time(now) >= tick) {
            self.append(now, Body::Noop);
        }
        self.arm_tick(now);
    }

    /// Advances the log time, and records it in an empty entry.
    pub(crate) fn skip_time(&mut self, now: Timestamp, span: Duration) {
        if self.is_leader() && self.space {
            self.clock = (self.log_time(now).after(span), now);
            self.append(now, Body::Noop);
            self.arm_tick(now);
        }
    }

    /// Waits for the log time of the next empty entry.
    pub(crate) fn arm_tick(&mut self, now: Timestamp) {
        self.timers.clear(Timer::Tick);
        let Some(tick) = self.next_tick() else { return };
        let wait = tick.0.saturating_sub(self.log_time(now).0);
        self.timers.set(Timer::Tick, Timestamp(now.0.saturating_add(wait)));
    }

    /// `None` if this node appends nothing, or the log has reached the time that the application waits for.
    fn next_tick(&self) -> Option<LogTime> {
        let last = self.log.last_time();
        let wake = self.wake.filter(|&wake| wake > last && self.is_leader() && self.space)?;
        if self.applying.applied < self.log.last().index {
            // Entries must not pile up without a quorum. The timer is set again when they are applied.
            return Some(wake);
        }
        let interval = self.config.hibernate_after.map_or(INTERVAL, |_| {
            (Duration::from_nanos(wake.0 - last.0) / SLEEPING_PARTS).clamp(INTERVAL, SLEEPING_INTERVAL_MAX)
        });
        // An entry behind `TimeoutNow` would make the successor lose its election.
        let pause = if self.handover.is_some() { HANDOVER_PAUSE } else { Duration::ZERO };
        Some(wake.min(last.after(interval + pause)))
    }
}
