//! The operator's controls of self-repair.

use std::time::Duration;

use synod_macros::boxed;

use crate::services::kv::KvError;
use crate::services::members::handle::Cluster;
use crate::services::members::repair::row::RepairRow;

impl Cluster {
    /// Sets how long a member has to be down before other members get its votes and shards. Default 10 minutes, minimum 1 second.
    ///
    /// Call it on every node after each start. The value on the leader of the first map counts.
    pub fn set_repair_delay(&self, delay: Duration) {
        *self.local.repair.delay.lock() = delay.max(Duration::from_secs(1));
    }

    /// Keeps the whole cluster from beginning repairs until [`Cluster::resume_repair`], also across restarts.
    ///
    /// # Errors
    /// [`KvError`]. Repeating the call is safe.
    #[boxed]
    pub async fn suspend_repair(&self) -> Result<(), KvError> {
        RepairRow::amend(self.map(), &|row| row.is_suspended = true).await?;
        tracing::info!(node = %self.system().name(), "self-repair is suspended");
        Ok(())
    }

    /// Ends [`Cluster::suspend_repair`]. The time for which a member was down meanwhile counts.
    ///
    /// # Errors
    /// [`KvError`]. Repeating the call is safe.
    #[boxed]
    pub async fn resume_repair(&self) -> Result<(), KvError> {
        RepairRow::amend(self.map(), &|row| row.is_suspended = false).await?;
        tracing::info!(node = %self.system().name(), "self-repair is resumed");
        Ok(())
    }
}
