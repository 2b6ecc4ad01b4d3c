//! The eviction policies by name. Each has a file of its own.

use std::fmt;
use std::str::FromStr;

use super::adaptive::Adaptive;
use super::fifo::InsertionOrder;
use super::lru::Lru;
use super::s3_fifo::S3Fifo;
use super::sieve::Sieve;
use super::tiny_lfu::TinyLfu;
use super::{Policy, Setting};

/// Which entries a full cache gives up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Eviction {
    /// W-TinyLFU that tunes itself to the traffic. The right choice unless a comparison on your own trace says otherwise.
    #[default]
    Adaptive,
    /// W-TinyLFU with a window of one percent: for skewed popularity and for loops.
    TinyLfu,
    /// S3-FIFO: close to W-TinyLFU with less work for each read.
    S3Fifo,
    /// SIEVE: for skewed popularity without scans.
    Sieve,
    /// Least recently used: for traffic that mostly returns to what was read a moment ago.
    Lru,
    /// First in, first out: a baseline for comparisons.
    Fifo,
}

impl Eviction {
    /// All policies, the default first.
    pub const ALL: [Self; 6] =
        [Self::Adaptive, Self::TinyLfu, Self::S3Fifo, Self::Sieve, Self::Lru, Self::Fifo];

    /// A policy of this kind for a cache with a maximum sum of weights.
    #[must_use]
    pub fn policy(self, capacity: u64) -> Box<dyn Policy> {
        match self {
            Self::Adaptive => Box::new(Adaptive::new(capacity)),
            Self::TinyLfu => Box::new(TinyLfu::new(capacity, Setting::FIRST)),
            Self::S3Fifo => Box::new(S3Fifo::new(capacity)),
            Self::Sieve => Box::new(Sieve::new(capacity)),
            Self::Lru => Box::new(Lru::new(capacity)),
            Self::Fifo => Box::new(InsertionOrder::new(capacity)),
        }
    }

    /// The policy for all parts of a divided cache but the first. They [follow](Policy::follow) the setting that the first part finds.
    #[must_use]
    pub fn follower(self) -> Self {
        if self == Self::Adaptive { Self::TinyLfu } else { self }
    }

    /// Its name on the command line and in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Adaptive => "adaptive",
            Self::TinyLfu => "tiny-lfu",
            Self::S3Fifo => "s3-fifo",
            Self::Sieve => "sieve",
            Self::Lru => "lru",
            Self::Fifo => "fifo",
        }
    }
}

impl fmt::Display for Eviction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// There is no policy of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no eviction policy: use adaptive, tiny-lfu, s3-fifo, sieve, lru or fifo")]
pub struct UnknownEviction(String);

impl FromStr for Eviction {
    type Err = UnknownEviction;

    fn from_str(name: &str) -> Result<Self, UnknownEviction> {
        let found = Self::ALL.into_iter().find(|eviction| eviction.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| UnknownEviction(name.to_owned()))
    }
}
