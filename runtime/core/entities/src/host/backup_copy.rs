//! Makes the copy of a shard in a consistent cut. It only reads the region.

use std::future::ready;
use std::sync::Arc;

use actix::ResponseFuture;
use synod_cluster::StateMachine;
use synod_cluster::backup_parts::exports::Exports;
use synod_cluster::node::{BackupPart, Node};
use synod_cluster::replicated::{Execute, LeaderRequest, Replicated, pack};
use synod_protocols::shard::OwnerEpoch;

use crate::host::region::HostContext;
use crate::host::tenure::confirm_tenure;
use crate::messages::backup::SALVAGE_SLOTS;
use crate::operations::backup::export::{export, losses};
use crate::persistence::change::ShardCommand;
use crate::persistence::journal::Journal;
use crate::persistence::salvage::ShardSalvage;

/// The parts of a region that a copy needs.
pub(super) struct BackupCopy<'a> {
    pub(super) host: &'a HostContext,
    pub(super) journal: &'a Replicated<Journal>,
    pub(super) shard: u32,
}

impl BackupCopy<'_> {
    /// Reminders are due by the log's time, which the journal learns from entries. A round of no tenure has no other effect.
    ///
    /// In a closed cluster it follows the last round, so that the copy has all that the shard will ever acknowledge.
    pub(super) fn prepare(&self, tenure: OwnerEpoch) -> ResponseFuture<bool> {
        if self.journal.inspect(|journal| journal.wake()).is_none()
            && !self.host.system.is_closed_for_writes()
        {
            return Box::pin(ready(true));
        }
        let command = ShardCommand::Write { tenure: 0, round: 0, changes: Vec::new() };
        let payload = pack(&command).expect("numbers can be encoded");
        confirm_tenure(
            self.journal,
            tenure,
            LeaderRequest::Execute(Execute { session: None, payload, is_shedding: false }),
        )
    }

    pub(super) fn freeze(&self, id: u64, slot: u64) -> bool {
        let Some(exports) = Node::around(&self.host.system).and_then(|node| node.service::<Exports>()) else {
            return false;
        };
        let salvage = (slot >= SALVAGE_SLOTS).then(Arc::<ShardSalvage>::default);
        if let Some(salvage) = salvage.clone() {
            let shard = self.host.placements.pool.label(&format!("shard {}", self.shard));
            let list = BackupPart::new("", losses(salvage, shard));
            exports.insert(id, slot.saturating_add(SALVAGE_SLOTS), vec![list]);
        }
        let data = export(self.journal, self.host.pages.clone(), salvage);
        exports.insert(id, slot, vec![BackupPart::new("", data)]);
        true
    }
}
