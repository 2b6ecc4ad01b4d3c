//! Adds up the time for which one member is down. It reads no wall clock, so a wrong date starts no repair.

use std::time::Duration;

/// How long a member has to stay up before its downtime is forgotten.
const STABLE_AFTER: Duration = Duration::from_secs(60);

/// The recent downtime of a member. Short returns do not reset it, so a host that keeps crashing is replaced too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Downtime {
    down: Duration,
    up: Duration,
}

impl Downtime {
    /// The member was down for this long.
    pub fn add_down(&mut self, time: Duration) {
        *self = Self { down: self.down.saturating_add(time), up: Duration::ZERO };
    }

    /// The member was up for this long.
    pub fn add_up(&mut self, time: Duration) {
        self.up = self.up.saturating_add(time);
        if self.is_stable() {
            self.down = Duration::ZERO;
        }
    }

    /// The downtime since the member was last stable.
    #[must_use]
    pub const fn total(self) -> Duration {
        self.down
    }

    /// Whether the member has been up for a minute without a break.
    #[must_use]
    pub fn is_stable(self) -> bool {
        self.up >= STABLE_AFTER
    }
}
