//! Decides how much log a leader with a large snapshot keeps for peers that are behind.
//!
//! The limit is a peer's backlog in bytes. So it does not depend on how long a transfer takes, or on how many snapshots fall into it.

use std::time::Duration;

use crate::raft::state::{Raft, RoleState};
use crate::raft::tracker::progress::Progress;
use crate::types::{LogIndex, Timestamp};

/// A smaller snapshot is sent again quickly.
const LARGE_BYTES: u64 = 1 << 20;
/// Maximum backlog of a peer, in sizes of the snapshot.
const BACKLOG_MAX: u64 = 2;
/// How long the receiver of a snapshot may be silent, as during a restart.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Maximum number of further election timeouts for storing a delivered snapshot.
const STORING_TIMEOUTS_MAX: u64 = 16;

impl Raft {
    /// The entry before `upto` after which some peer needs the log.
    pub(super) fn needed_by_peers(&self, now: Timestamp, upto: LogIndex) -> Option<LogIndex> {
        let RoleState::Leader(lead) = &self.standing else { return None };
        if self.snapshots.bytes < LARGE_BYTES {
            return None;
        }
        let (base, bytes_max) = (self.log.base().index, self.snapshots.bytes.saturating_mul(BACKLOG_MAX));
        let needed = |peer: &Progress| {
            let (held, silence_max, bytes_max) = if peer.is_spared() {
                // A snapshot that is lent or resumed may end anywhere in the log, also in its usual tail.
                (peer.matched.max(base), SILENCE_MAX, bytes_max.saturating_add(self.config.keep_bytes))
            } else {
                (peer.matched, self.config.election_timeout, bytes_max)
            };
            let follows = peer.member.duty.holds_data() && now.since(peer.contact) < silence_max;
            let fits = (base..upto).contains(&held) && self.log_bytes_after(held) <= bytes_max;
            (follows && fits).then_some(held)
        };
        lead.progress.values().filter_map(needed).min()
    }

    /// Estimates the bytes of the applied entries after `index`, from the mean size of those in the log.
    pub(super) fn log_bytes_after(&self, index: LogIndex) -> u64 {
        let entries_after = |index: LogIndex| self.applying.issued.0.saturating_sub(index.0);
        let mean = self.snapshots.log_bytes.div_ceil(entries_after(self.log.base().index).max(1));
        mean.saturating_mul(entries_after(index)).min(self.snapshots.log_bytes)
    }

    /// How long a peer may take to store a delivered snapshot. Only its last megabytes are left to write then.
    pub(crate) fn storing_timeout(&self) -> Duration {
        let further = (self.snapshots.bytes / LARGE_BYTES).min(STORING_TIMEOUTS_MAX);
        self.config.election_timeout.saturating_mul(1 + further as u32)
    }
}
