//! Handles a message with an idempotency key. The answer is stored together with the message's changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;
use synod_wire::{decode, encode_body};

use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn, side_body};
use crate::limits::caller_shares::{KEPT_ADVICE, KeptBudget, KeptShares, OVER_SHARE};
use crate::messages::idempotency::{KeptAnswer, KeyedMessage, KeyedReply, VISIT};
use crate::model::entity::millis;
use crate::model::kinds::registry::{EntityWork, Kinds};
use crate::model::repetition::equivalence::{is_repetition, kept_request};
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::repetition::legacy::spelt_numbers::kept_form;
use crate::model::turn_failure::Unhandled;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::side_records::{SideRecord, is_label, kept_for};

/// Maximum size of an answer that is kept.
const KEPT_BYTES_MAX: usize = 64 << 10;
/// Minimum time for which the key of a job's visit is kept.
const VISIT_KEPT_MS: u64 = 7 * 86_400_000;

/// The keys of a shard during one tenure.
#[derive(Default)]
pub(crate) struct IdempotencyKeys {
    /// The answers that the journal may lack, by the name of their record, each with its round.
    staged: BTreeMap<String, (u64, KeptAnswer)>,
}

impl Kinds {
    /// Bytes that callers of routes may have this host keep under idempotency keys and ids of workflows. Default 2 GiB.
    ///
    /// Once half of it is used, a caller with more than a 256th gets status 429 for new keys and starts.
    #[must_use]
    pub fn with_kept_answers_budget(self, bytes: u64) -> Self {
        self.with_settings(Arc::new(KeptBudget(bytes)))
    }
}

impl IdempotencyKeys {
    /// A message that fails stores nothing, so its key stays free.
    pub(crate) fn handle(
        &mut self,
        turn: &mut dyn ShardTurn,
        keyed: SideMessage<'_>,
    ) -> Result<CallOutcome, Unhandled> {
        let KeyedMessage { key, message, body, share } = side_body(keyed.call)?;
        if !is_label(&key) {
            return Err(Cause::Decode.into());
        }
        let record = SideRecord::Answer.name(keyed.entity, &key);
        if let Some((after, kept)) = self.kept_answer(turn, &record)? {
            let rewriter = turn.shard().kinds.find(kind_of(keyed.entity)).and_then(|it| it.rewriter(message));
            let is_same =
                kept.message == message && is_repetition(&body, (kept.fingerprint, &kept.request), rewriter);
            let reply = match kept.answer {
                _ if !is_same => KeyedReply::Conflict,
                Some(answer) => KeyedReply::Answer(answer),
                None => KeyedReply::NotKept,
            };
            let side_turn = SideTurn { answer: encode_body(&reply), changes: Vec::new(), after };
            // A repetition stands for its first attempt, which may have had an effect.
            return Ok(if is_same { turn.reply(keyed, side_turn) } else { turn.refuse(keyed, side_turn) });
        }
        if share.is_some_and(|share| KeptShares::of(&turn.shard().kinds.settings).is_exceeded(share)) {
            turn.warn(keyed.entity, OVER_SHARE, KEPT_ADVICE);
            let answer = encode_body(&KeyedReply::OverShare);
            return Ok(turn.refuse(keyed, SideTurn { answer, ..SideTurn::default() }));
        }
        let first = kept_form(&body, &|| turn.shard().kinds.find(kind_of(keyed.entity))?.rewriter(message));
        let is_visit = keyed.call.message == VISIT;
        let mut kept = KeptAnswer {
            message,
            fingerprint: fingerprint(&first),
            answer: None,
            // A job repeats a visit with the same bytes, so the fingerprint is enough.
            request: if is_visit && first == body { Bytes::new() } else { kept_request(&first) },
        };
        let bytes_max = KEPT_BYTES_MAX.min(turn.shard().round_bytes_max / 4);
        let least_ms = if is_visit { VISIT_KEPT_MS } else { 0 };
        let kept_ms = millis(turn.shard().kinds.keys_kept()).max(least_ms);
        let mut is_stored = false;
        let outcome = turn.run_and_reply(keyed, EntityWork::Message(message, &body), &mut |answer| {
            is_stored = true;
            kept.answer = Some(answer.clone()).filter(|answer| answer.len() <= bytes_max);
            let request = (!kept.request.is_empty()).then(|| ShardChange::Entity {
                name: record.clone(),
                deed: EntityAction::Event(kept.request.clone()),
            });
            let changes = kept_for(&record, encode_body(&kept), kept_ms).into_iter().chain(request);
            Ok((encode_body(&KeyedReply::Answer(answer)), changes.collect()))
        })?;
        if !is_stored {
            return Ok(outcome);
        }
        if let Some(share) = share {
            KeptShares::of(&turn.shard().kinds.settings).add(share, record.len() + kept.size());
        }
        self.staged.insert(record, (turn.last_round(), kept));
        Ok(outcome)
    }

    /// This round stores the answer to a key.
    pub(crate) fn note_staged(&mut self, record: String, round: u64, kept: KeptAnswer) {
        self.staged.insert(record, (round, kept));
    }

    /// Forgets the answers that the journal has by now.
    pub(crate) fn tick(&mut self, turn: &dyn ShardTurn) {
        self.staged.retain(|_, (round, _)| !turn.is_settled(*round));
    }

    /// The record has expired.
    pub(crate) fn forget(&mut self, record: &str) {
        self.staged.remove(record);
    }

    /// The answer to a key, and the round that stores it. That is zero once it is settled.
    pub(crate) fn kept_answer(
        &self,
        turn: &dyn ShardTurn,
        record: &str,
    ) -> Result<Option<(u64, KeptAnswer)>, Unhandled> {
        // Only the journal has erasures.
        if let Some(new) = self.staged.get(record).filter(|(round, _)| !turn.is_settled(*round)) {
            return Ok(Some(new.clone()));
        }
        let Some(stored) = turn.record(record)? else { return Ok(None) };
        let (kept, mut request) = stored.read();
        let kept = kept.and_then(|bytes| decode(bytes, usize::MAX).ok()).ok_or(Cause::Decode)?;
        let request = Bytes::copy_from_slice(request.next().unwrap_or_default());
        Ok(Some((0, KeptAnswer { request, ..kept })))
    }
}
