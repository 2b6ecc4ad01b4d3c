//! The state of hibernation: whether a machine sleeps, and a leader's record of its sleeping peers.
//!
//! Not when to sleep or to wake; that stands in `hibernation`.

use std::collections::BTreeSet;

use crate::types::{LogIndex, NodeId, Timestamp};

/// A time without anything to do, as a group's leader sees it.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdlePeriod {
    /// Which one it is.
    pub(crate) number: u64,
    /// When the group was last given something to do; [`Timestamp::NEVER`] for a new one that nobody has asked for anything yet.
    pub(crate) busy_at: Timestamp,
    /// Where the log ended when the leader last looked.
    pub(crate) seen: LogIndex,
    /// The peers that sleep in it, while their leader does not yet.
    pub(crate) sleepers: BTreeSet<NodeId>,
    /// When the leader woke last: before, nobody had to be heard.
    pub(crate) woken: Timestamp,
}

/// How a machine rests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum SleepState {
    /// Not at all.
    #[default]
    Awake,
    /// It waits for nothing but what would wake it.
    Asleep {
        /// When a follower had last heard its leader.
        heard: Option<Timestamp>,
    },
    /// A follower that was woken. Its leader's node is still watched.
    Roused {
        /// When it had last heard its leader.
        heard: Option<Timestamp>,
        /// Whether it has heard its leader since.
        reassured: bool,
    },
}

impl IdlePeriod {
    /// Of a leader whose first entry is this one.
    pub(crate) fn since(first: LogIndex) -> Self {
        let busy_at = if first == LogIndex(1) { Timestamp::NEVER } else { Timestamp::ZERO };
        Self { busy_at, ..Self::default() }
    }

    /// Somebody wants something of the group.
    pub(crate) fn ask(&mut self, now: Timestamp) {
        self.busy_at = now;
        self.end(now);
    }

    /// The group has something to do: the next time without is another one.
    pub(crate) fn end(&mut self, now: Timestamp) {
        if self.busy_at != Timestamp::NEVER {
            self.busy_at = now;
        }
        self.number += 1;
        self.sleepers.clear();
    }

    /// Puts every instant at [`Timestamp::ZERO`], for whoever compares machines.
    pub(crate) fn forget_time(&mut self) {
        self.woken = Timestamp::ZERO;
        if self.busy_at != Timestamp::NEVER {
            self.busy_at = Timestamp::ZERO;
        }
    }
}

impl SleepState {
    /// The leader was heard.
    pub(crate) fn reassure(&mut self) {
        if let Self::Roused { reassured, .. } = self {
            *reassured = true;
        }
    }

    /// The same, whenever it began.
    pub(crate) fn without_time(self) -> Self {
        let zero = |heard: Option<Timestamp>| heard.map(|_| Timestamp::ZERO);
        match self {
            Self::Awake => Self::Awake,
            Self::Asleep { heard } => Self::Asleep { heard: zero(heard) },
            Self::Roused { heard, reassured } => Self::Roused { heard: zero(heard), reassured },
        }
    }
}
