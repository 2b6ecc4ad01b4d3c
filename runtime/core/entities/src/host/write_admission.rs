//! Carries out the decisions of [`WriteAdmission`](super::write_pacing::WriteAdmission) for workflows, transactions and senders.

use std::sync::atomic::Ordering;

use synod_protocols::shard::MessageId;

use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, side_body};
use crate::host::receipts::is_keeping;
use crate::host::region::Region;
use crate::limits::write_gate::WritePressure;
use crate::messages::transactions::{TRANSACT, TRANSACT_STEP};
use crate::messages::workflows::{WorkflowOperation, WorkflowRequest};
use crate::model::turn_failure::Unhandled;
use crate::persistence::call_result::CallResult;
use crate::persistence::side_records::SideRecord;
use crate::routing::packing::EntityCall;

impl Region {
    /// Admits the start of a new workflow, or a signal. Other requests read, or bring a workflow nearer to its end.
    pub(super) fn admit_request(&mut self, message: SideMessage<'_>) -> Result<(), Unhandled> {
        if self.admission().pressure() == WritePressure::Open {
            return Ok(());
        }
        let WorkflowRequest { id, operation, .. } = side_body(message.call)?;
        let is_write = if matches!(operation, WorkflowOperation::Start { .. }) {
            self.record(&SideRecord::Open.name(message.entity, &id))?.is_none()
                && self.record(&SideRecord::Ended.name(message.entity, &id))?.is_none()
        } else {
            matches!(operation, WorkflowOperation::Signal { .. })
        };
        if !is_write {
            return Ok(());
        }
        let sender = message.origin.id.sender;
        self.admission().pace(sender, message.call.body.len())?;
        if is_keeping(sender) {
            Ok(())
        } else {
            self.admission().check_room(&[]).map_err(|failed| failed.why)
        }
    }

    /// A transaction waits only before its first link, where it holds no lock.
    pub(super) fn delays_transaction(&mut self, SideMessage { origin, call, .. }: SideMessage<'_>) -> bool {
        matches!(call.message, TRANSACT | TRANSACT_STEP)
            && !self.tenure.transactions.has_begun(origin.id)
            && self.admission().has_to_wait(origin.id.sender, call.body.len())
    }

    /// Returns a message that has to wait for a merge to its sender.
    pub(super) fn delay_write(&mut self, letter: MessageId, entity: &str, call: &EntityCall) -> CallOutcome {
        self.pacing.awaits_merge = false;
        self.host.gate.delayed.inc();
        self.tenure.rows.release(entity.as_bytes());
        self.return_as_locked(letter, entity, call)
    }

    /// Its sender repeats the message after a pause, and goes on with those to other entities.
    pub(super) fn return_as_locked(
        &mut self,
        letter: MessageId,
        entity: &str,
        call: &EntityCall,
    ) -> CallOutcome {
        self.bundle.sent_back.insert(entity.into());
        let answer = if call.flags.knows_locks { CallResult::Locked } else { CallResult::Elsewhere };
        self.answer(letter, None, &answer);
        CallOutcome::SentBack
    }

    /// The memory of this shard's changes, if writers are paced.
    pub(super) fn paced_changes(&self) -> Option<usize> {
        self.host.gate.is_paced().then(|| self.journal.inspect(|it| it.usage().changes))
    }

    /// Counts the memory that a round has taken. By the next measurement, quick writers would be far above their ceiling.
    pub(super) fn report_growth(&self, before: Option<usize>) {
        if let Some((before, after)) = before.zip(self.paced_changes()) {
            self.host.gate.changes.fetch_add(after.saturating_sub(before), Ordering::Relaxed);
        }
    }
}
