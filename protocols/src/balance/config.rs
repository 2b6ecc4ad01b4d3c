//! The settings of a balancer.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How a balancer chooses among the backends that are not ejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Strategy {
    /// The better of two random backends, by latency and open calls. A failure counts as a slow call.
    #[default]
    PeakEwma,
    /// Each backend in turn. Ignores weights above 0.
    RoundRobin,
    /// Each backend as often as its weight, interleaved. A choice reads every backend.
    WeightedRoundRobin,
    /// The backend with the fewest open calls for its weight. A choice reads every backend.
    LeastConnections,
    /// The same backend for the same hash key, unless its load is at the bound. A choice reads every backend.
    /// A call without a hash key is balanced by peak EWMA.
    ConsistentHash,
}

/// The settings of a [`Balancer`](super::Balancer). Change fields of the default. Every value is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerConfig {
    /// Default peak EWMA.
    pub strategy: Strategy,
    /// The time constant with which a peak of latency fades. Default 10 s.
    pub decay: Duration,
    /// A failure counts as a call of this latency, and a backend without a success for this long has stalled.
    /// Four times the service's mean latency applies if that is longer. Default 1 s.
    pub slow_call: Duration,
    /// The weight of a new or returned backend grows from a tenth to all of it in this time. Default 10 s.
    pub slow_start: Duration,
    /// Calls stay in the own zone while this share of its backends is not ejected. Default 50.
    pub min_local_percent: u32,
    /// For the consistent hash: maximum open calls of a backend, relative to its share. Minimum 100, default 125.
    pub load_bound_percent: u32,
    /// For the consistent hash: a key leaves its backend only if that fails. Load, slow start and long calls move none.
    /// Default false.
    pub has_sticky_keys: bool,
    /// The number of failures that ejects a backend: in a row, or within 10 s at four times the others' rate.
    /// Minimum 1, default 5.
    pub failures_to_eject: u32,
    /// The time of a first ejection. It doubles with each further one. Default 10 s.
    pub ejection_time: Duration,
    /// Maximum time of an ejection. A backend that stays in for this long starts again at the first. Default 2 min.
    pub max_ejection_time: Duration,
    /// Maximum share of ejected backends, rounded up. One always stays. 0 turns ejection off. Default 50.
    pub max_ejected_percent: u32,
}

impl BalancerConfig {
    /// The defaults with another strategy.
    #[must_use]
    pub fn new(strategy: Strategy) -> Self {
        Self {
            strategy,
            decay: Duration::from_secs(10),
            slow_call: Duration::from_secs(1),
            slow_start: Duration::from_secs(10),
            min_local_percent: 50,
            load_bound_percent: 125,
            has_sticky_keys: false,
            failures_to_eject: 5,
            ejection_time: Duration::from_secs(10),
            max_ejection_time: Duration::from_secs(120),
            max_ejected_percent: 50,
        }
    }

    /// The defaults of calls and routes: a key stays with its backend, and other calls are balanced by peak EWMA.
    #[must_use]
    pub fn sticky() -> Self {
        Self { has_sticky_keys: true, ..Self::new(Strategy::ConsistentHash) }
    }
}

impl Default for BalancerConfig {
    fn default() -> Self {
        Self::new(Strategy::default())
    }
}
