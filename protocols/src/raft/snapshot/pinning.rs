//! Keeps the log for a reader outside the group, up to a bound in bytes.
//!
//! A pin is local to one replica, and no part of its disk or its messages. The driver sets it again after a restart.

use crate::raft::state::Raft;
use crate::raft::tracker::log_pin::LogPin;
use crate::types::LogIndex;

impl Raft {
    /// Sets, moves or removes the pin. The entries that this releases go at the next [`Input::Timeout`](crate::Input::Timeout).
    #[doc(hidden)]
    pub fn pin_log(&mut self, pin: Option<LogPin>) {
        if self.snapshots.pin.as_deref() != pin.as_ref() && !self.config.witness {
            self.snapshots.pin = pin.map(Box::new);
            self.snapshots.has_pin_moved = true;
        }
    }

    /// Estimates the bytes of the applied entries after `index` that are on the disk.
    #[doc(hidden)]
    #[must_use]
    pub fn retained_bytes(&self, index: LogIndex) -> u64 {
        let base = self.log.base().index.max(self.snapshots.first_index);
        // An earlier process may have kept entries below its snapshot. They count with the mean size of the later ones.
        let index = if base == self.snapshots.first_index { index } else { index.max(base) };
        let entries_after = |index: LogIndex| u128::from(self.applying.issued.0.saturating_sub(index.0));
        let bytes = u128::from(self.snapshots.log_bytes) * entries_after(index) / entries_after(base).max(1);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// The last entry to forget, where it would be `upto` without a pin.
    pub(super) fn within_pin(&self, upto: LogIndex) -> LogIndex {
        let Some(pin) = self.snapshots.pin.as_deref() else { return upto };
        let holds = self.space && self.retained_bytes(pin.after) <= pin.bytes_max;
        let upto = if holds { upto.min(pin.after) } else { upto };
        upto.max(pin.purged.min(self.snapshots.index))
    }
}
