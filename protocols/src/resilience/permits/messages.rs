//! The values that a gate and its holders exchange, and that a gate leaves to the next one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A holder may begin a call for this long after it has sent the report that got the grant.
pub const GRANT_TIME: Duration = Duration::from_secs(2);

/// Stands for a key, so that messages are small and no gate stores the name of a tenant.
pub type KeyHash = u64;

/// For some keys, the number of permits that a gate has granted.
pub type Grants = Vec<(KeyHash, u32)>;

/// The numbers of a limit. `u32::MAX` means that there is no such maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitRules {
    /// Maximum number of calls at a time for each key.
    pub each_key: u32,
    /// Maximum number of calls that begin in a second for each key.
    pub each_key_per_second: u32,
    /// Maximum number of calls at a time for all keys together.
    pub in_all: u32,
    /// How long a call counts whose end is unknown.
    pub longest_call: Duration,
}

/// Tells the gate what one holder has and needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageReport {
    /// Differs for each process.
    pub holder: u64,
    pub(super) number: u64,
    /// Whether the holder has no permits for other keys. Otherwise those keys are as in its last report.
    pub(super) is_whole: bool,
    pub(super) rules: LimitRules,
    pub(super) keys: Vec<(KeyHash, KeyUsage)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyUsage {
    pub(super) held: u32,
    pub(super) wanted: u32,
}

/// The permits that an earlier gate has granted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    pub(super) longest_call: Duration,
    /// The permits of each holder that has any. `None` if they are unknown.
    pub(super) held: Option<Vec<(u64, Grants)>>,
}

impl LimitRules {
    /// The rules that keep both limits, as during a deploy that changes them.
    pub(super) fn strictest(self, other: Self) -> Self {
        Self {
            each_key: self.each_key.min(other.each_key),
            each_key_per_second: self.each_key_per_second.min(other.each_key_per_second),
            in_all: self.in_all.min(other.in_all),
            longest_call: self.longest_call.max(other.longest_call),
        }
    }
}

impl Succession {
    /// The value to store before a gate begins, in case it crashes.
    #[must_use]
    pub fn unknown(rules: LimitRules, earlier: Option<&Self>) -> Self {
        let longest_call = earlier.map_or(Duration::ZERO, |it| it.longest_call).max(rules.longest_call);
        Self { longest_call, held: None }
    }
}
