//! Keeps founders that lost their disks from founding a program's own service a second time.
//!
//! Each member leaves a record in the cluster, unless it is the only founder and has the service alone. A founder with an empty replica starts
//! like a node that waits to be added, and becomes a founder only if there is no record. Nodes without a cluster have no records.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::retry::Backoff;
use synod_protocols::LogIndex;
use synod_protocols::raft::{Config, Raft};
use synod_wire::address::MachineId;
use tokio::time::sleep;

use crate::driver::DriverHandle;
use crate::replicated::error::ReplicaCause;
use crate::replicated::hosting::founding_records::FoundingRecords;
use crate::replicated::hosting::server::ErasedReplica;

/// The first and the longest pause between two attempts.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// A replica that has started.
pub(crate) struct Founder {
    pub(crate) records: Arc<dyn FoundingRecords>,
    pub(crate) driver: DriverHandle<Raft>,
    pub(crate) machine: MachineId,
    /// Names the service and its founders in the records.
    pub(crate) founding: MachineId,
    /// The name of the service's part in a backup.
    pub(crate) part: String,
    /// Whether it starts empty after a lost disk, as long as it is the only member.
    pub(crate) may_found_again: bool,
    pub(crate) replica: Arc<dyn ErasedReplica>,
    /// The settings with the founders, if the replica was empty and started without them.
    pub(crate) withheld: Option<Arc<Config>>,
    /// Whether the cluster has the note that this node has the service alone.
    pub(crate) is_noted: bool,
}

impl Founder {
    /// Lets the replica found if the service is new, and then writes the record. Ends with the replica at the latest.
    pub(crate) async fn run(mut self, seed: u64) {
        let mut pauses = BACKOFF.pauses(seed ^ self.machine.0);
        while self.step().await.is_none() {
            sleep(pauses.take()).await;
        }
    }

    /// `None` while something is left to do.
    async fn step(&mut self) -> Option<()> {
        let status = match self.replica.status().await {
            Ok(status) => status,
            Err(error) => return (error.cause == ReplicaCause::Stopped).then_some(()),
        };
        if let Some(config) = self.withheld.clone() {
            // In this order: a part stops being pending only after its service has a record.
            if !self.records.is_pending(&self.part).await?
                && self.records.holders(self.founding).await?.is_empty()
            {
                self.driver.reconfigure(self.machine, config);
            }
            self.withheld = None;
        }
        if status.commit == LogIndex::ZERO {
            return None;
        }
        // The data of an only founder goes with its disk. It starts empty then.
        if self.may_found_again && status.membership.members().len() < 2 {
            self.is_noted = self.is_noted || self.records.note_alone(self.founding).await.is_some();
            return None;
        }
        self.records.record(self.founding).await
    }
}
