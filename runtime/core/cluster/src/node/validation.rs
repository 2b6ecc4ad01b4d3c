//! Validates the settings of consensus and links.

use crate::node::config::{ConfigError, LinkConfig, RaftConfig};
use crate::node::value_errors::ValueErrors;

impl RaftConfig {
    /// The settings, if they are possible.
    pub(super) fn check(self, errors: &ValueErrors<'_>) -> Result<Self, ConfigError> {
        if self.heartbeat.is_zero() || self.heartbeat * 2 > self.election_timeout {
            let reason = "has to be at least 1 and at most half of raft.election_timeout_ms";
            return Err(errors.about("raft.heartbeat_ms", reason));
        }
        let counts = [
            ("raft.snapshot_entries", self.snapshot_entries == 0),
            ("raft.snapshot_bytes", self.snapshot_bytes == 0),
            ("raft.max_inflight_appends", self.max_inflight_appends == 0),
            ("raft.max_inflight_bytes", self.max_inflight_bytes == 0),
            ("raft.max_uncommitted_bytes", self.max_uncommitted_bytes == 0),
        ];
        if let Some((key, _)) = counts.into_iter().find(|(_, none)| *none) {
            return Err(errors.about(key, "has to be at least 1"));
        }
        if self.clock_drift_ppm >= 1_000_000 {
            return Err(errors.about("raft.clock_drift_ppm", "has to be less than 1000000"));
        }
        Ok(self)
    }
}

impl LinkConfig {
    /// The settings, if they are possible.
    pub(super) fn check(self, errors: &ValueErrors<'_>) -> Result<Self, ConfigError> {
        if self.replay_bytes_max < 512 << 10 {
            return Err(errors.about("link.replay_bytes_max", "has to be at least 524288"));
        }
        if self.connect_timeout.is_zero() {
            return Err(errors.about("link.connect_timeout_ms", "has to be at least 1"));
        }
        Ok(self)
    }
}
