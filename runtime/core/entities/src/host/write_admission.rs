//! Delays or refuses writes while the host's merges are behind or lack room.
//!
//! Only a handler's run shows whether its message writes, and its tells cannot be undone. So the first write of a type passes, and similar
//! messages wait before their handlers run. They wait at their sender, as if their entity were locked. Its messages to other entities go on.

use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_actors::links::CLOSED_FOR_WRITES;
use synod_protocols::shard::MessageId;
use synod_wire::error::Cause;

use crate::features::history::layout::is_history_key;
use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, side_body};
use crate::host::receipts::is_keeping;
use crate::host::region::Region;
use crate::host::region_parts::WriteShape;
use crate::limits::write_gate::WritePressure;
use crate::messages::transactions::{TRANSACT, TRANSACT_STEP};
use crate::messages::workflows::{WorkflowOperation, WorkflowRequest};
use crate::model::turn_failure::{Failed, Unhandled};
use crate::persistence::annotations::is_counter;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::erasure::erases;
use crate::persistence::rows::keys::RowSpace;
use crate::persistence::side_records::SideRecord;
use crate::routing::packing::EntityCall;

/// A paced sender gets one small write through after this time, so that busier ones cannot starve it.
const STARVATION_DELAY: Duration = Duration::from_millis(500);
/// Maximum size of its message, and of what a delete may add.
const SMALL_BYTES_MAX: usize = 16 << 10;

impl Region {
    /// Whether the handler of a message may run now.
    pub(super) fn admit_turn(&mut self, sender: u64, shape: WriteShape) -> Result<(), Unhandled> {
        let is_similar = |(known, deletes): &(WriteShape, bool)| {
            known.types == shape.types
                && known.bytes <= shape.bytes
                && !(*deletes && self.host.gate.lacks_room())
        };
        if self.progress.write_shapes.iter().any(is_similar) {
            self.pace(sender, shape.bytes)
        } else {
            Ok(())
        }
    }

    /// Whether the disk has room for the changes of a handler that has run. Under pressure, similar messages wait from now on.
    pub(super) fn admit_write(
        &mut self,
        sender: u64,
        shape: WriteShape,
        changes: &[ShardChange],
    ) -> Result<(), Failed> {
        if self.pressure() == WritePressure::Open {
            return Ok(());
        }
        let (shapes, deletes) = (&mut self.progress.write_shapes, is_delete(changes));
        match shapes.iter_mut().find(|it| it.0.types == shape.types && it.1 == deletes) {
            Some((known, _)) => known.bytes = known.bytes.min(shape.bytes),
            None => shapes.push((shape, deletes)),
        }
        // Later sends would overtake a refused one.
        if is_keeping(sender) { Ok(()) } else { self.check_room(changes) }
    }

    /// Both for the start of a new workflow, or a signal. Other requests read, or bring a workflow nearer to its end.
    pub(super) fn admit_request(&mut self, message: SideMessage<'_>) -> Result<(), Unhandled> {
        if self.pressure() == WritePressure::Open {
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
        self.pace(sender, message.call.body.len())?;
        if is_keeping(sender) { Ok(()) } else { self.check_room(&[]).map_err(|failed| failed.why) }
    }

    /// A transaction waits only before its first link, where it holds no lock.
    pub(super) fn delays_transaction(&mut self, SideMessage { origin, call, .. }: SideMessage<'_>) -> bool {
        matches!(call.message, TRANSACT | TRANSACT_STEP)
            && !self.transactions.has_begun(origin.id)
            && self.has_to_wait(origin.id.sender, call.body.len())
    }

    /// Refuses the changes of one turn if the disk has no room for them, or the cluster is closed for writes.
    pub(super) fn check_room(&self, changes: &[ShardChange]) -> Result<(), Failed> {
        if self.host.system.is_closed_for_writes() {
            return Err(Failed::at_limit(Cause::MailboxFull, CLOSED_FOR_WRITES.to_owned()));
        }
        if self.pressure() != WritePressure::Full || is_delete(changes) {
            return Ok(());
        }
        self.host.gate.refused.inc();
        let reason = "the disk is nearly full: delete data, or enlarge the volume";
        Err(Failed::at_limit(Cause::MailboxFull, reason.to_owned()))
    }

    /// Returns a message that has to wait for a merge to its sender.
    pub(super) fn delay_write(&mut self, letter: MessageId, entity: &str, call: &EntityCall) -> CallOutcome {
        self.bundle.awaits_merge = false;
        self.host.gate.delayed.inc();
        self.rows.release(entity.as_bytes());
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

    pub(super) fn forget_delayed_senders(&mut self) {
        let now = self.host.system.core.now();
        self.progress.delayed.retain(|(_, since)| now.since(*since) < 4 * STARVATION_DELAY);
        if self.progress.delayed.is_empty() && self.pressure() == WritePressure::Open {
            self.progress.write_shapes.clear();
        }
    }

    fn pace(&mut self, sender: u64, bytes: usize) -> Result<(), Unhandled> {
        self.bundle.awaits_merge = self.has_to_wait(sender, bytes);
        if self.bundle.awaits_merge { Err(Unhandled::Paged) } else { Ok(()) }
    }

    fn has_to_wait(&mut self, sender: u64, bytes: usize) -> bool {
        match self.pressure() {
            WritePressure::Open => false,
            WritePressure::Paced => !self.ends_starvation(sender, bytes),
            WritePressure::Stopped | WritePressure::HandingOver => true,
            WritePressure::Full => is_keeping(sender),
        }
    }

    fn pressure(&self) -> WritePressure {
        if self.host.system.is_closed_for_writes() {
            return WritePressure::Full;
        }
        self.host.gate.pressure(self.backlog.bytes)
    }

    /// Notes that a sender is paced, and says whether a write of this size passes all the same.
    fn ends_starvation(&mut self, sender: u64, bytes: usize) -> bool {
        let (now, delayed) = (self.host.system.core.now(), &mut self.progress.delayed);
        let Some(at) = delayed.iter().position(|it| it.0 == sender) else {
            delayed.push((sender, now));
            return false;
        };
        let passes = bytes <= SMALL_BYTES_MAX && now.since(delayed[at].1) >= STARVATION_DELAY;
        if passes {
            delayed.swap_remove(at);
        }
        passes
    }
}

/// Whether a turn deletes its entity, clears a collection or removes more rows than it puts, and adds little.
fn is_delete(changes: &[ShardChange]) -> bool {
    let in_collection =
        |key: &[u8]| isize::from(RowSpace::Collections.strip(key).is_some() && !is_history_key(key));
    let (mut clears, mut removed_rows, mut added_bytes) = (erases(changes), 0_isize, 0_usize);
    for change in changes {
        match change {
            ShardChange::Entity { name, deed: EntityAction::Delete } => clears |= !is_counter(name),
            ShardChange::Entity { deed, .. } => added_bytes += deed.size(),
            ShardChange::Row(RowUpdate::Clear(prefix)) => clears |= in_collection(prefix) > 0,
            ShardChange::Row(RowUpdate::Remove(key)) => removed_rows += in_collection(key),
            ShardChange::Row(RowUpdate::Put { key, value }) => {
                removed_rows -= in_collection(key);
                added_bytes += key.len() + value.len();
            }
            ShardChange::Answered { .. } | ShardChange::Arrived(_) => {}
        }
    }
    (clears || removed_rows > 0) && added_bytes <= SMALL_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::persistence::annotations::set_count;
    use crate::persistence::erasure::erasure_of;

    #[test]
    fn a_delete_removes_data_of_the_program_and_adds_little() {
        let entity = |deed| ShardChange::Entity { name: "cart/one".to_owned(), deed };
        let event = |bytes: usize| entity(EntityAction::Event(vec![0_u8; bytes].into()));
        let key = || RowSpace::Collections.key_of("cart/one", &[]);
        let remove = || ShardChange::Row(RowUpdate::Remove(key()));
        assert!(is_delete(&[entity(EntityAction::Delete)]));
        assert!(is_delete(&[erasure_of("cart/one", 1)]));
        assert!(is_delete(&[event(100), RowUpdate::Clear(key()).into()]));
        assert!(is_delete(&[remove()]));
        assert!(!is_delete(&[]));
        assert!(!is_delete(&[event(1), set_count("cart/one", 0)]));
        assert!(!is_delete(&[event(1), RowUpdate::Remove(RowSpace::Indexes.key(&[])).into()]));
        assert!(!is_delete(&[remove(), RowUpdate::Put { key: key(), value: Bytes::new() }.into()]));
        assert!(!is_delete(&[entity(EntityAction::Delete), event(SMALL_BYTES_MAX + 1)]));
    }
}
