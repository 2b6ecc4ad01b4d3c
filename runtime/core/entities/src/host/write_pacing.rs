//! Decides which writes wait or are refused while the host's merges are behind or lack room.
//!
//! Only a handler's run shows whether its message writes, and its tells cannot be undone. So the first write of a type passes, and similar
//! messages wait before their handlers run. They wait at their sender, as if their entity were locked. Its messages to other entities go on.

use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_actors::links::CLOSED_FOR_WRITES;
use synod_protocols::Timestamp;
use synod_protocols::shard::MessageId;
use synod_wire::error::Cause;

use crate::features::history::layout::is_history_key;
use crate::limits::write_gate::{WriteGate, WritePressure};
use crate::model::turn_failure::{Failed, Unhandled};
use crate::persistence::annotations::is_counter;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::erasure::erases;
use crate::persistence::rows::keys::RowSpace;

/// A paced sender gets one small write through after this time, so that busier ones cannot starve it.
const STARVATION_DELAY: Duration = Duration::from_millis(500);
/// Maximum size of its message, and of what a delete may add.
const SMALL_BYTES_MAX: usize = 16 << 10;

/// What a region has learned about its writers.
#[derive(Default)]
pub(super) struct WritePacing {
    /// The senders whose writes were paced lately, each with the first time.
    delayed: Vec<(u64, Timestamp)>,
    /// Of each type, the shortest messages that wrote while merges were behind, and whether they deleted.
    write_shapes: Vec<(WriteShape, bool)>,
    /// Whether the message that is being handled waits for a merge, and not for a read.
    pub(super) awaits_merge: bool,
}

/// The facts from which a region predicts that a message writes. If one type reads and writes, its reads are usually shorter.
#[derive(Clone, Copy)]
pub(super) struct WriteShape {
    /// The numbers of the call and of the message in it. A read with a key is a write.
    pub(super) types: (u32, u32),
    pub(super) bytes: usize,
}

/// The parts of a region that the decisions need.
pub(super) struct WriteAdmission<'a> {
    pub(super) system: &'a ActorSystem,
    pub(super) gate: &'a WriteGate,
    /// The size of the changes that wait for the log.
    pub(super) backlog_bytes: usize,
    pub(super) pacing: &'a mut WritePacing,
}

impl WriteAdmission<'_> {
    /// Whether the handler of a message may run now.
    pub(super) fn admit_turn(&mut self, sender: u64, shape: WriteShape) -> Result<(), Unhandled> {
        let is_similar = |(known, deletes): &(WriteShape, bool)| {
            known.types == shape.types && known.bytes <= shape.bytes && !(*deletes && self.gate.lacks_room())
        };
        if self.pacing.write_shapes.iter().any(is_similar) { self.pace(sender, shape.bytes) } else { Ok(()) }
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
        let (shapes, deletes) = (&mut self.pacing.write_shapes, is_delete(changes));
        match shapes.iter_mut().find(|it| it.0.types == shape.types && it.1 == deletes) {
            Some((known, _)) => known.bytes = known.bytes.min(shape.bytes),
            None => shapes.push((shape, deletes)),
        }
        // Later sends would overtake a refused one.
        if sender >= MessageId::KEEPING { Ok(()) } else { self.check_room(changes) }
    }

    /// Refuses the changes of one turn if the disk has no room for them, or the cluster is closed for writes.
    pub(super) fn check_room(&self, changes: &[ShardChange]) -> Result<(), Failed> {
        if self.system.is_closed_for_writes() {
            return Err(Failed::at_limit(Cause::MailboxFull, CLOSED_FOR_WRITES.to_owned()));
        }
        if self.pressure() != WritePressure::Full || is_delete(changes) {
            return Ok(());
        }
        self.gate.refused.inc();
        let reason = "the disk is nearly full: delete data, or enlarge the volume";
        Err(Failed::at_limit(Cause::MailboxFull, reason.to_owned()))
    }

    pub(super) fn forget_delayed_senders(&mut self) {
        let now = self.system.core.now();
        self.pacing.delayed.retain(|(_, since)| now.since(*since) < 4 * STARVATION_DELAY);
        if self.pacing.delayed.is_empty() && self.pressure() == WritePressure::Open {
            self.pacing.write_shapes.clear();
        }
    }

    pub(super) fn pace(&mut self, sender: u64, bytes: usize) -> Result<(), Unhandled> {
        self.pacing.awaits_merge = self.has_to_wait(sender, bytes);
        if self.pacing.awaits_merge { Err(Unhandled::Paged) } else { Ok(()) }
    }

    pub(super) fn has_to_wait(&mut self, sender: u64, bytes: usize) -> bool {
        match self.pressure() {
            WritePressure::Open => false,
            WritePressure::Paced => !self.ends_starvation(sender, bytes),
            WritePressure::Stopped | WritePressure::HandingOver => true,
            WritePressure::Full => sender >= MessageId::KEEPING,
        }
    }

    pub(super) fn pressure(&self) -> WritePressure {
        if self.system.is_closed_for_writes() {
            return WritePressure::Full;
        }
        self.gate.pressure(self.backlog_bytes)
    }

    /// Notes that a sender is paced, and says whether a write of this size passes all the same.
    fn ends_starvation(&mut self, sender: u64, bytes: usize) -> bool {
        let (now, delayed) = (self.system.core.now(), &mut self.pacing.delayed);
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
