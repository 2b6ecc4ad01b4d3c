//! Adapts registers to the simulator.

use crate::log::SnapshotMeta;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::tracker::maintenance::MaintenanceTask;
use crate::paxos::registers::{Config, Message, Record, Registers, Request, Standing};
use crate::quorum::Tally;
use crate::sim::{Holder, Subject};
use crate::types::{NodeId, StoreId};

/// What a message without a value takes, roughly.
const HEADER: usize = 64;

impl Registers {
    /// Whether this node knows of no epoch that may begin, and will know the present one also after a crash.
    fn is_calm(&self) -> bool {
        let chooses =
            self.maintenance.tasks.values().any(|task| !matches!(task, MaintenanceTask::Copy { .. }));
        let is_durable = self.knows_members() && self.introductions.write <= self.durable;
        is_durable && !chooses && self.maintenance.transition.is_none() && self.maintenance.look_at.is_none()
    }
}

impl Subject for Registers {
    fn situate(config: &mut Config, store: StoreId, _rejoin: bool) {
        config.store = store;
    }

    /// Whether a quorum is left without it, and all others know the disk, so that its loss is noticed. Not while the next epoch begins.
    fn can_spare(node: NodeId, holders: &[Holder<Self>]) -> bool {
        let Some(lost) = holders.iter().find(|holder| holder.node == node) else { return false };
        let members = &lost.machine.members;
        // The only founder would begin with another store, as nobody else knows of it when it starts.
        let is_only_founder = lost.machine.config.members.iter().eq([&node]);
        let agrees = |holder: &Holder<Self>| holder.machine.members == *members && holder.machine.is_calm();
        let is_voter = lost.machine.standing() == Some(Standing::Voter);
        let knows = |holder: &Holder<Self>| {
            holder.node == node || !is_voter || holder.machine.disk_of(node) == Some(lost.store)
        };
        let votes = |voter: NodeId| {
            let voter = holders.iter().find(|holder| holder.node == voter && voter != node)?;
            (voter.machine.standing() == Some(Standing::Voter)).then_some(true)
        };
        !is_only_founder
            && holders.iter().all(|holder| agrees(holder) && knows(holder))
            && members.quorum().tally(votes) == Tally::Won
    }

    fn leads(&self) -> bool {
        false
    }

    fn message_size(message: &Message) -> usize {
        let cell = |accepted: Option<&Cell>| accepted.map_or(0, Cell::size);
        HEADER
            + match message {
                Message::Ask { key, request, .. } => {
                    let size = match request {
                        Request::Prepare(_) => 1,
                        Request::Accept { proposal, .. } => 2 + proposal.value.size(),
                        Request::Read(_) => 3,
                        Request::Forget => 4,
                    };
                    key.len() + size
                }
                Message::Promised { key, accepted, .. } => {
                    key.len() + 4 + cell(accepted.as_ref().map(|it| &it.value))
                }
                Message::Accepted { key, .. } => key.len() + 5,
                Message::Refused { key, .. } => key.len() + 6,
                Message::Holds { key, accepted, .. } => {
                    key.len() + 7 + cell(accepted.as_ref().map(|it| &it.value))
                }
                Message::Introduce { .. } => 8,
                Message::Known { .. } => 9,
                Message::Epoch(epoch) => 10 + usize::from(*epoch as u8),
                Message::Members(members) => 11 + members.encode().len(),
                Message::Probe { .. } => 12,
                Message::Present { .. } => 13,
                Message::Copied { .. } => 14,
            }
    }

    fn record_size(_record: &Record) -> usize {
        0
    }

    fn ends_at(_record: &Record, _snapshot: &SnapshotMeta) -> bool {
        false
    }
}
