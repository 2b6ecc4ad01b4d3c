//! Extends [`ShardTurn`] for transactions, with locks and turns that can be undone.

use bytes::Bytes;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{LockClaim, LockTable};

use crate::features::shard_turn::{CallOrigin, Changed, ShardTurn, SideMessage};
use crate::model::transaction_call::{Inclusion, TransactionCall};
use crate::model::turn_failure::Unhandled;
use crate::model::unique_ids::TurnIds;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::ShardChange;
use crate::routing::packing::EntityCall;

pub(crate) type EntityLocks = LockTable<String, (CallOrigin, EntityCall)>;

/// A turn that has changed its entity in memory, and is not staged.
pub(crate) struct TentativeTurn {
    pub(crate) entity: String,
    /// The number of the entity's last event before it.
    pub(crate) event_number: u64,
    pub(crate) changed: Changed,
}

pub(crate) trait LinkTurn: ShardTurn {
    /// The name of the shard's pool.
    fn pool(&self) -> &str;

    fn locks(&mut self) -> &mut EntityLocks;

    /// Has the message handled again once its claim is free and its records are read, or returns it to its sender.
    fn wait(&mut self, message: SideMessage<'_>, claim: LockClaim<String>);

    /// Whether these unlocked entities can run now, and the side records can be read. Otherwise it has them read.
    fn fetch(&mut self, entities: &[String], records: &[String]) -> bool;

    /// Runs a handler after the `earlier` turns of its link, and adds its turn if that changes something. After a failure, discard them all.
    fn run_call(
        &mut self,
        call: &TransactionCall,
        ids: TurnIds,
        earlier: &mut Vec<TentativeTurn>,
    ) -> Result<(Bytes, Inclusion), Unhandled>;

    /// Whether the shard of a call has been down for seconds. A transaction would lock its other entities until that returns.
    fn is_unreachable(&self, call: &TransactionCall) -> bool;

    /// Whether a call takes or looks up a unique value that a stored entity may have without a claim.
    fn awaits_backfill(&self, call: &TransactionCall) -> bool;

    /// Undoes turns.
    fn discard(&mut self, turns: Vec<TentativeTurn>);

    /// Whether the outbox has room for the sends among these changes.
    fn admit_sends(&mut self, sender: u64, changes: &[ShardChange]) -> Result<(), Unhandled>;

    /// Stages turns and further changes in one round. Gives the last round with any of it.
    fn stage_turns(&mut self, turns: Vec<TentativeTurn>, further: Vec<ShardChange>) -> u64;

    /// Call it before a message changes or locks these entities, so that its sender's earlier messages to them are not handled again.
    fn record_reads(&mut self, origin: CallOrigin, entities: &[String]);

    fn receipt_for(&self, origin: CallOrigin, entity: &str, answer: Bytes) -> ShardChange;

    /// Answers a message once a round is committed.
    fn answer_after(&mut self, message: MessageId, answer: Bytes, round: u64);

    /// Answers with what is true whoever owns the shard.
    fn answer_now(&mut self, message: MessageId, answer: &CallResult);
}
