//! The reply that an idempotency key keeps for a transaction. It has the record of any other key of its entity.

use bytes::Bytes;

use crate::actor::number_of;
use crate::address::stable_hash;
use crate::error::Cause;
use crate::services::entities::entity::millis;
use crate::services::entities::idempotency::handling::IdempotencyKeys;
use crate::services::entities::messages::idempotency::KeptAnswer;
use crate::services::entities::messages::transactions::{
    TRANSACT, TransactionChain, TransactionKey, TransactionReply,
};
use crate::services::entities::persistence::change::ShardChange;
use crate::services::entities::persistence::side_records::{SideRecord, kept_for};
use crate::services::entities::repetition::fingerprint::fingerprint;
use crate::services::entities::shard_turn::ShardTurn;
use crate::services::entities::transactions::link_turn::{LinkTurn, TentativeTurn};
use crate::services::entities::turn_failure::Unhandled;
use crate::wire::{decode, encode_body};

/// Marks a reply that a client may read. That of a member may hold answers of closed kinds.
const FOR_CLIENT: u32 = number_of("synod.transactions.RequestOfClient");

impl TransactionKey {
    /// It does not depend on the order of the chain, which a later version of the program may change.
    pub(super) fn new(key: &str, chain: &TransactionChain) -> Option<Self> {
        let first = chain.calls.iter().find(|call| call.position == 0)?;
        let hashes = chain.calls.iter().map(|call| {
            stable_hash(&encode_body(&(call.position, &call.entity, call.message, fingerprint(&call.body))))
        });
        let record = SideRecord::Answer.name(&first.entity, key);
        Some(Self { record, fingerprint: hashes.fold(0, u64::wrapping_add), is_foreign: chain.is_foreign })
    }

    /// The reply to a repetition. `None` if the key is free.
    pub(super) fn find(
        &self,
        turn: &dyn ShardTurn,
        keys: &IdempotencyKeys,
    ) -> Result<Option<TransactionReply>, Unhandled> {
        let Some((_, kept)) = keys.kept_answer(turn, &self.record)? else { return Ok(None) };
        let is_readable = kept.message == FOR_CLIENT || (kept.message == TRANSACT && !self.is_foreign);
        if !is_readable || kept.fingerprint != self.fingerprint {
            return Ok(Some(TransactionReply::Conflict));
        }
        Ok(Some(decode(&kept.answer.unwrap_or_default(), usize::MAX).map_err(|_| Cause::Decode)?))
    }

    /// The record and its value. A failure leaves the key free.
    pub(super) fn keep(self, reply: &TransactionReply) -> Option<(String, KeptAnswer)> {
        match reply {
            TransactionReply::Done(_) | TransactionReply::Refused(..) | TransactionReply::Resolved => {}
            TransactionReply::Failed(..) | TransactionReply::Conflict | TransactionReply::Unavailable => {
                return None;
            }
        }
        let (message, answer) =
            (if self.is_foreign { FOR_CLIENT } else { TRANSACT }, Some(encode_body(reply)));
        Some((
            self.record,
            KeptAnswer { message, fingerprint: self.fingerprint, answer, request: Bytes::new() },
        ))
    }
}

/// As [`LinkTurn::stage_turns`], together with the record of a key.
pub(super) fn stage_with_key(
    turn: &mut dyn LinkTurn,
    keys: &mut IdempotencyKeys,
    (turns, mut further): (Vec<TentativeTurn>, Vec<ShardChange>),
    kept: Option<(String, KeptAnswer)>,
) -> u64 {
    let Some((record, kept)) = kept else { return turn.stage_turns(turns, further) };
    further.extend(kept_for(&record, encode_body(&kept), millis(turn.shard().kinds.keys_kept())));
    let round = turn.stage_turns(turns, further);
    keys.note_staged(record, round, kept);
    round
}
