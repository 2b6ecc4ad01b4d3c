//! The settings of a cluster's cache on one node.

use std::time::Duration;

use synod_protocols::cache::Eviction;

/// The settings of a cluster's cache on one node. Nodes may have different ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheOptions {
    /// Maximum memory for the entries that this node owns. Default 64 MiB.
    pub capacity_bytes: u64,
    /// Maximum memory for copies of other nodes' entries. Default 16 MiB.
    pub near_bytes: u64,
    /// Maximum time for which this node reads a copy after another node has written its key. Zero turns copies off. Default 1 s.
    pub staleness: Duration,
    /// How long values stay that this node inserts or loads. By default they stay until they are evicted.
    pub time_to_live: Option<Duration>,
    /// Maximum time for a request to an owner. Default 2 s.
    pub timeout: Duration,
    /// Maximum time for a loader, and for waiting on the loader of another node. Default 10 s.
    pub load_timeout: Duration,
    /// Which entries leave a full node.
    pub eviction: Eviction,
}

impl Default for CacheOptions {
    fn default() -> Self {
        Self {
            capacity_bytes: 64 << 20,
            near_bytes: 16 << 20,
            staleness: Duration::from_secs(1),
            time_to_live: None,
            timeout: Duration::from_secs(2),
            load_timeout: Duration::from_secs(10),
            eviction: Eviction::default(),
        }
    }
}

impl CacheOptions {
    pub(super) fn check(&self) -> Result<(), &'static str> {
        if self.capacity_bytes == 0 || self.capacity_bytes.max(self.near_bytes) > 256 << 30 {
            return Err("capacity_bytes has to be above 0, and neither it nor near_bytes above 256 GiB");
        }
        if self.timeout.is_zero() || self.load_timeout.is_zero() {
            return Err("timeout and load_timeout have to be above 0");
        }
        Ok(())
    }
}
