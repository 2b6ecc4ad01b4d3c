//! Founds a store in a restored cluster: from its part of the backup, or empty, and with versions above those of the old cluster.
//!
//! Each founder imports the part and then adds its disk to the store's row. The row fixes the disks that vote, so a disk without a complete
//! import never does. No founder runs the store before that.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use synod_protocols::paxos::registers::Standing;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{LogIndex, NodeId, StoreId};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::node::Node;
use crate::registers::export::{PART_PREFIX, read_frame};
use crate::registers::founding::{FoundingRow, RestoredFounders, StoreFounding};
use crate::registers::handle::Registers;
use crate::registers::key::PROBE_KEY;
use crate::registers::records::StoreRecords;
use crate::registers::stores::Stores;

/// How long a majority of the founders waits for the others. Later ones copy the registers from the members.
const FOUNDERS_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a founder waits before it reports that.
const GRACE: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after an import has failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// One founder's part in it.
pub(super) struct StoreRestore<'a> {
    pub(super) node: &'a Node,
    pub(super) name: &'a str,
    pub(super) founders: &'a BTreeSet<NodeId>,
    pub(super) row: &'a FoundingRow,
    pub(super) records: StoreRecords,
    /// The store as other nodes run it.
    pub(super) remote: Registers,
}

impl StoreRestore<'_> {
    /// Waits until the store has begun. This node's records then say whether it votes. It has none if it has to join like a lost disk.
    pub(super) async fn run(mut self) -> io::Result<()> {
        let stores = Stores::of(self.node);
        if !stores.begin_restore(self.name) {
            return Err(io::Error::other("this node has started it already"));
        }
        let result = self.agree(&stores).await;
        stores.report_restore(self.name, result.as_ref().err().map(ToString::to_string));
        result
    }

    async fn agree(&mut self, stores: &Stores) -> io::Result<()> {
        let (me, disk, begun) = (self.node.id(), self.records.disk(), Instant::now());
        let (mut imported_floor, mut majority_since) = (None, None);
        loop {
            let read = self.row.read().await.ok_or_else(|| io::Error::other("the node shuts down"))?;
            let (StoreFounding::Restored(mut founders), before) = read else { return Ok(()) };
            if founders.has_begun {
                return self.begin(founders).await;
            }
            let is_listed = founders.disks.get(&me) == Some(&disk) && self.records.has_import();
            if !is_listed && imported_floor != Some(founders.floor) {
                imported_floor = None;
                stores.report_restore(self.name, None);
                if let Err(error) = self.import(founders.floor).await {
                    stores.report_restore(self.name, Some(error.to_string()));
                    sleep(FAILURE_PAUSE).await;
                    continue;
                }
                imported_floor = Some(founders.floor);
            }
            founders.disks.insert(me, disk);
            let (ready, all) = (founders.disks.len(), self.founders.len());
            // Without a part, a silent founder may have the store's data from before a recovery.
            let has_part = self.node.has_restored_part(&format!("{PART_PREFIX}{}", self.name));
            founders.has_begun = ready == all
                || has_part
                    && ready > all / 2
                    && majority_since.get_or_insert_with(Instant::now).elapsed() >= FOUNDERS_TIMEOUT;
            if is_listed && !founders.has_begun {
                let waits = format!("only {ready} of their {all} founders are ready. Start the others");
                stores.report_restore(self.name, (begun.elapsed() >= GRACE).then_some(waits));
                self.probe(before).await;
            } else if self.row.replace(before, Some(&founders)).await.is_err() {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Writes the part onto the disk. Without one, the import is empty.
    async fn import(&mut self, floor: u64) -> io::Result<()> {
        let part = format!("{PART_PREFIX}{}", self.name);
        let mut part = self.node.restored_part(&part).await.map_err(io::Error::other)?;
        let stopped = || io::Error::other("the node shuts down");
        let (store, mut count) = (self.node.drivers().ok_or_else(stopped)?.store(), 0);
        self.records.begin_import().await?;
        while let Some(mut rest) = part.take() {
            let read = store.with_restored(move |_| (read_frame(&mut rest), rest)).await;
            let (frame, rest) = read.ok_or_else(stopped)?;
            let Some(frame) = frame? else { break };
            count += frame.len();
            for (key, value) in frame {
                self.records.import(key.as_bytes(), value, floor).await?;
            }
            part = Some(rest);
        }
        self.records.end_import(floor).await?;
        if count > 0 {
            tracing::info!(node = %self.node.name(), store = self.name, count, "imported the registers of the backup");
        }
        Ok(())
    }

    /// Pauses, and records the store if it answers. Nodes of an earlier release may run it without a row.
    async fn probe(&self, before: Option<LogIndex>) {
        let until = Instant::now() + POLL_INTERVAL;
        if let Ok(Ok(_)) = timeout(POLL_INTERVAL, self.remote.get(PROBE_KEY)).await
            && self.row.replace(before, None).await.is_ok()
        {
            return;
        }
        sleep_until(until).await;
    }

    async fn begin(&mut self, RestoredFounders { floor, disks, .. }: RestoredFounders) -> io::Result<()> {
        let votes = disks.get(&self.node.id()) == Some(&self.records.disk());
        if votes && !self.records.has_import() {
            return Err(io::Error::other("this node has imported them for other founders since"));
        }
        if !votes && self.founders.len() == 1 {
            return Ok(());
        }
        let disk_of = |founder: &NodeId| (*founder, disks.get(founder).copied().unwrap_or(StoreId::ZERO));
        let disks = self.founders.iter().map(disk_of).collect_map();
        let standing = if votes { Standing::Voter } else { Standing::DiskLost };
        self.records.begin_restored(disks, floor, standing).await
    }
}
