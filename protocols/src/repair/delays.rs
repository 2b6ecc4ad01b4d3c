//! The three delays by which a node counts as slow.
//!
//! The wait in queues and the time of handlers are not among them. They follow the load, so a busy leader would always look slow.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A slow node is more than so many times worse than the best voter.
pub(super) const SLOW_FACTOR: u32 = 4;

/// The part of a node that is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SlowCause {
    /// A thread without handlers wakes late.
    Processor = 0,
    /// Syncs of the log take long.
    Disk = 1,
    /// The round trip to the nearest majority of the voters takes long.
    Link = 2,
}

/// One node's measurement for each [`SlowCause`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Delays {
    processor: Duration,
    disk: Duration,
    link: Duration,
}

impl SlowCause {
    /// The processor comes first, because a slow one also lengthens the other two delays.
    pub const ALL: &[Self] = &[Self::Processor, Self::Disk, Self::Link];

    /// Its name in metrics and JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Processor => "processor",
            Self::Disk => "disk",
            Self::Link => "link",
        }
    }

    /// A delay up to this one never counts as slow.
    #[must_use]
    pub const fn floor(self) -> Duration {
        match self {
            Self::Processor => Duration::from_millis(20),
            Self::Disk => Duration::from_millis(250),
            Self::Link => Duration::from_millis(50),
        }
    }
}

impl Delays {
    /// Takes the delay of each cause.
    pub fn from_fn(delay: impl Fn(SlowCause) -> Duration) -> Self {
        Self {
            processor: delay(SlowCause::Processor),
            disk: delay(SlowCause::Disk),
            link: delay(SlowCause::Link),
        }
    }

    /// Replaces one delay.
    #[must_use]
    pub fn with(self, cause: SlowCause, delay: Duration) -> Self {
        Self::from_fn(|it| if it == cause { delay } else { self.of(it) })
    }

    /// One delay.
    #[must_use]
    pub const fn of(&self, cause: SlowCause) -> Duration {
        match cause {
            SlowCause::Processor => self.processor,
            SlowCause::Disk => self.disk,
            SlowCause::Link => self.link,
        }
    }

    /// The causes whose delays are above their floors.
    pub fn above_floor(&self) -> impl Iterator<Item = SlowCause> {
        SlowCause::ALL.iter().copied().filter(|cause| self.of(*cause) > cause.floor())
    }

    /// Whether zeros in their place lead to the same marks, so that a node need not report them.
    #[must_use]
    pub fn are_negligible(&self) -> bool {
        SlowCause::ALL.iter().all(|cause| self.of(*cause) <= cause.floor() / SLOW_FACTOR)
    }
}
