//! Settings of the failure detector: probe intervals and timeouts.

use std::time::Duration;

use thiserror::Error;

use crate::types::NodeId;

/// The settings of one node's detector. Start from [`Config::lan`], [`Config::wan`] or [`Config::sim`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// Time between two probes of a node. Lifeguard stretches it while this node is slow.
    pub interval: Duration,
    /// Longest time to wait for an answer before others are asked to probe. Shorter for nodes that have answered evenly.
    pub timeout: Duration,
    /// Number of nodes that are asked to probe one that did not answer.
    pub helpers: usize,
    /// How long a suspicion lasts at least before a node is reported, when all helpers agree.
    pub suspicion_min: Duration,
    /// How long it lasts at most, when no helper agrees.
    pub suspicion_max: Duration,
    /// Whether this node waits longer before it reports others while it is slow itself (Lifeguard). Default true.
    pub doubts_itself: bool,
}

/// Why a [`Config`] cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// Probes without a pause.
    #[error("interval must not be zero")]
    NoInterval,
    /// A probe would end before its helpers can answer.
    #[error("timeout ({timeout:?}) must be above zero and at most half of interval ({interval:?})")]
    Timeout {
        /// The timeout given.
        timeout: Duration,
        /// The interval given.
        interval: Duration,
    },
    /// The limits of a suspicion are in the wrong order.
    #[error("suspicion_min ({min:?}) must not be above suspicion_max ({max:?})")]
    Suspicion {
        /// The least time given.
        min: Duration,
        /// The most time given.
        max: Duration,
    },
}

impl Config {
    /// For nodes in one building: a dead node is reported after two to three seconds.
    #[must_use]
    pub fn lan(id: NodeId) -> Self {
        Self {
            id,
            interval: Duration::from_millis(500),
            timeout: Duration::from_millis(200),
            helpers: 3,
            suspicion_min: Duration::from_millis(1_500),
            suspicion_max: Duration::from_secs(6),
            doubts_itself: true,
        }
    }

    /// For nodes on several continents.
    #[must_use]
    pub fn wan(id: NodeId) -> Self {
        Self {
            interval: Duration::from_secs(2),
            timeout: Duration::from_secs(1),
            suspicion_min: Duration::from_secs(6),
            suspicion_max: Duration::from_secs(24),
            ..Self::lan(id)
        }
    }

    /// For simulation.
    #[must_use]
    pub fn sim(id: NodeId) -> Self {
        Self::lan(id)
    }

    /// Checks that a machine can run with these settings. Changes nothing.
    ///
    /// # Errors
    /// The first setting found that would report healthy nodes.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Self { interval, timeout, suspicion_min: min, suspicion_max: max, .. } = *self;
        if interval.is_zero() {
            return Err(ConfigError::NoInterval);
        }
        if timeout.is_zero() || timeout > interval / 2 {
            return Err(ConfigError::Timeout { timeout, interval });
        }
        if min > max {
            return Err(ConfigError::Suspicion { min, max });
        }
        Ok(())
    }
}
