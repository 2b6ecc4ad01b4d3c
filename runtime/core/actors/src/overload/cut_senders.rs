//! The senders that compete for a busy thread.
//!
//! Most of them wait for a commit, and are not in the thread's line. Long slices for the others would delay each step of those commits.

use std::collections::VecDeque;
use std::time::Duration;

use synod_protocols::Timestamp;

/// With so many senders, a slice is hardly longer than one handler.
const SENDERS_MAX: usize = 16;
/// A sender counts for so long after a cut.
const CUT_LIFETIME: Duration = Duration::from_millis(500);
/// A thread that has had no bundle for so long has time to spare, as when commits are slow.
const IDLE_AFTER: Duration = Duration::from_millis(10);

/// The senders whose bundles a thread has cut since it was idle.
#[derive(Default)]
pub struct CutSenders {
    /// Each with the time of its last cut, the oldest first.
    senders: VecDeque<(u64, Timestamp)>,
    busy_until: Timestamp,
}

impl CutSenders {
    /// A bundle of this sender begins. Returns how many others compete with it.
    pub fn begin_bundle(&mut self, sender: u64, now: Timestamp) -> usize {
        if now >= self.busy_until.after(IDLE_AFTER) {
            self.senders.clear();
        }
        self.senders.retain(|(other, cut)| *other != sender && now < cut.after(CUT_LIFETIME));
        self.senders.len()
    }

    /// A bundle has ended. `cut` is its sender, unless it was handled whole.
    pub fn end_bundle(&mut self, cut: Option<u64>, now: Timestamp) {
        self.busy_until = now;
        self.senders.extend(cut.map(|sender| (sender, now)));
        if self.senders.len() > SENDERS_MAX {
            self.senders.pop_front();
        }
    }
}
