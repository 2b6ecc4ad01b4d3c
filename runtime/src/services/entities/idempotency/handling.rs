//! Handles a message with an idempotency key in a region. The answer is stored together with the message's changes.

use bytes::Bytes;

use crate::error::Cause;
use crate::services::entities::entity::millis;
use crate::services::entities::hosting::region::{CallOrigin, Region};
use crate::services::entities::hosting::side_messages::{SideTurn, Unhandled, side_body};
use crate::services::entities::idempotency::fingerprint::fingerprint;
use crate::services::entities::idempotency::messages::{KeptAnswer, KeyedMessage, KeyedReply};
use crate::services::entities::kinds::EntityWork;
use crate::services::entities::persistence::side_records::{SideRecord, is_label, kept_for};
use crate::services::entities::routing::packing::EntityCall;
use crate::wire::{decode, encode_body};

/// Maximum size of an answer that is kept.
const KEPT_BYTES_MAX: usize = 64 << 10;

impl Region {
    /// Gives the size of the answer. A message that fails stores nothing, so its key stays free.
    pub(crate) fn handle_keyed(
        &mut self,
        letter: CallOrigin,
        name: &str,
        call: &EntityCall,
    ) -> Result<usize, Unhandled> {
        let KeyedMessage { key, message, body } = side_body(call)?;
        if !is_label(&key) {
            return Err(Cause::Decode.into());
        }
        let (record, fingerprint) = (SideRecord::Answer.name(name, &key), fingerprint(&body));
        if let Some((after, kept)) = self.kept_answer(&record)? {
            let reply = match kept.answer {
                _ if (kept.message, kept.fingerprint) != (message, fingerprint) => KeyedReply::Conflict,
                Some(answer) => KeyedReply::Answer(answer),
                None => KeyedReply::NotKept,
            };
            let turn = SideTurn { answer: encode_body(&reply), changes: Vec::new(), after };
            return Ok(self.hold_side_turn(letter, call, turn));
        }
        let mut kept = KeptAnswer { message, fingerprint, answer: None };
        let (answer, changed) =
            self.run_inner(letter, name, EntityWork::Message(message, &body), |region, answer| {
                let is_kept = |answer: &Bytes| answer.len() <= KEPT_BYTES_MAX.min(region.value_bytes_max());
                kept.answer = Some(answer.clone()).filter(is_kept);
                let changes = kept_for(&record, encode_body(&kept), millis(region.host.kinds.keys_kept()));
                Ok((encode_body(&KeyedReply::Answer(answer)), changes.collect()))
            })?;
        let bytes = self.hold(letter, &call.entity, answer, changed, 0);
        self.new_keys.insert(record, (self.backlog.last, kept));
        Ok(bytes)
    }

    /// The answer to a key, and the round that stores it. That is zero for an earlier tenure.
    fn kept_answer(&self, record: &str) -> Result<Option<(u64, KeptAnswer)>, Unhandled> {
        if let Some(new) = self.new_keys.get(record) {
            return Ok(Some(new.clone()));
        }
        let Some(stored) = self.side_record(record)? else { return Ok(None) };
        let kept = stored.read().0.and_then(|bytes| decode(bytes, usize::MAX).ok());
        Ok(Some((0, kept.ok_or(Cause::Decode)?)))
    }
}
