//! The reply that an idempotency key keeps for a transaction. It has the record of any other key of its entity.

use bytes::Bytes;
use synod_actors::actor::{CallerShare, number_of};
use synod_wire::error::Cause;
use synod_wire::{decode, encode_body};

use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::link_turn::{LinkTurn, TentativeTurn};
use crate::features::transactions::retries::{all_calls, compare, reordered};
use crate::features::transactions::retry_match::{RetryMatch, hash_at};
use crate::limits::caller_shares::KeptShares;
use crate::messages::idempotency::KeptAnswer;
use crate::messages::transactions::{TRANSACT, TransactionChain, TransactionKey, TransactionReply};
use crate::model::entity::millis;
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::turn_failure::Unhandled;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::side_records::{SideRecord, kept_for};

/// Marks a reply that a client may read. That of a member may hold answers of closed kinds.
const FOR_CLIENT: u32 = number_of("synod.transactions.RequestOfClient");

impl TransactionKey {
    /// It does not depend on the order of the chain, which a later version of the program may change.
    pub(super) fn new(key: &str, chain: &TransactionChain, share: Option<CallerShare>) -> Option<Self> {
        let first = chain.calls.iter().find(|call| call.position == 0)?;
        let hashes = chain.calls.iter().map(|call| hash_at(call.position, call, fingerprint(&call.body)));
        let fingerprint = hashes.fold(0, u64::wrapping_add);
        let record = SideRecord::Answer.name(&first.entity, key);
        Some(Self { record, fingerprint, is_foreign: chain.is_foreign, calls: Bytes::new(), share })
    }

    /// The key with the value of its record. A failure leaves the key free.
    pub(super) fn keep(self, reply: &TransactionReply) -> Option<(Self, KeptAnswer)> {
        let reply = &reply.clone().plain();
        match reply {
            TransactionReply::Done(_)
            | TransactionReply::Refused(..)
            | TransactionReply::IncludedRefused(..)
            | TransactionReply::Resolved => {}
            TransactionReply::Failed(..)
            | TransactionReply::Conflict
            | TransactionReply::Unavailable
            | TransactionReply::OverShare
            | TransactionReply::AfterTell(_)
            | TransactionReply::Included(_)
            | TransactionReply::IfRepeated(..) => {
                return None;
            }
        }
        let (message, answer) =
            (if self.is_foreign { FOR_CLIENT } else { TRANSACT }, Some(encode_body(reply)));
        let kept = KeptAnswer { message, fingerprint: self.fingerprint, answer, request: self.calls.clone() };
        Some((self, kept))
    }
}

/// The reply to a repetition, or a conflict. `None` if these records of a link do not decide. `own` is the key that the link would keep.
///
/// Keys belong to entities. So an unrelated request under the key is a conflict only at the entity of the first message.
pub(super) fn earlier_reply(
    turn: &dyn ShardTurn,
    keys: &IdempotencyKeys,
    chain: &mut TransactionChain,
    own: Option<&TransactionKey>,
    records: &[String],
) -> Result<Option<TransactionReply>, Unhandled> {
    let mut is_conflict = false;
    for record in records {
        let Some((_, kept)) = keys.kept_answer(turn, record)? else { continue };
        let own = own.filter(|key| key.record == *record);
        is_conflict |= own.is_some();
        if kept.message != FOR_CLIENT && kept.message != TRANSACT {
            continue;
        }
        let is_readable = kept.message == FOR_CLIENT || !chain.is_foreign;
        let reply =
            || decode(kept.answer.as_deref().unwrap_or_default(), usize::MAX).map_err(|_| Cause::Decode);
        if is_readable && own.is_some_and(|key| key.fingerprint == kept.fingerprint) {
            return Ok(Some(reply()?));
        }
        let found = compare(&all_calls(chain), &kept, turn.shard().kinds);
        match found {
            RetryMatch::Unrelated => {}
            // It must not run, but another of its entities may still have its first answers.
            RetryMatch::Unknown => chain.refusal = Some(TransactionReply::Conflict),
            RetryMatch::Same { order, unverified } if is_readable => {
                let reply = reordered(reply()?, &order).ok_or(Cause::Decode)?;
                if unverified.is_empty() {
                    return Ok(Some(reply));
                }
                if chain.is_foreign {
                    // A client must not get the kept messages. It reports an unknown outcome. A conflict would suggest another request.
                    return Ok(Some(TransactionReply::Failed(unverified[0].0, Cause::Unsupported.code())));
                }
                return Ok(Some(TransactionReply::IfRepeated(encode_body(&reply), unverified)));
            }
            RetryMatch::Same { .. } | RetryMatch::Different => return Ok(Some(TransactionReply::Conflict)),
        }
    }
    Ok(is_conflict.then_some(TransactionReply::Conflict))
}

/// As [`LinkTurn::stage_turns`], together with the record of a key.
pub(super) fn stage_with_key(
    turn: &mut dyn LinkTurn,
    keys: &mut IdempotencyKeys,
    (turns, mut further): (Vec<TentativeTurn>, Vec<ShardChange>),
    kept: Option<(TransactionKey, KeptAnswer)>,
) -> u64 {
    let Some((TransactionKey { record, share, .. }, kept)) = kept else {
        return turn.stage_turns(turns, further);
    };
    if let Some(share) = share {
        KeptShares::of(&turn.shard().kinds.settings).add(share, record.len() + kept.size());
    }
    further.extend(kept_for(&record, encode_body(&kept), millis(turn.shard().kinds.keys_kept())));
    if !kept.request.is_empty() {
        further.push(ShardChange::Entity {
            name: record.clone(),
            deed: EntityAction::Event(kept.request.clone()),
        });
    }
    let round = turn.stage_turns(turns, further);
    keys.note_staged(record, round, kept);
    round
}
