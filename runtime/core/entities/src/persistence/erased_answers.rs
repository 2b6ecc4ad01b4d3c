//! Takes the answers of erased entities out of a shard's receipts. One pass over the receipts serves all erasures of a round.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use synod_protocols::LogTime;
use synod_protocols::shard::{MessageId, Receipts};
use synod_wire::error::{AskError, Cause};

use crate::persistence::call_result::{CallResult, put_answer, take_answer};

/// Takes the place of an erased answer. The sender must not repeat its message.
pub(crate) const ERASED_ANSWER: CallResult = CallResult::Failure(AskError::unknown(Cause::Cancelled));

/// The checksums of the entities that a round has erased so far, each with the messages that were answered after that.
#[derive(Default)]
pub(super) struct ErasedAnswers(BTreeMap<[u8; 4], Vec<MessageId>>);

impl ErasedAnswers {
    pub(super) fn note_erasure(&mut self, entity: &str) {
        self.0.insert(crc32c::crc32c(entity.as_bytes()).to_be_bytes(), Vec::new());
    }

    pub(super) fn note_receipt(&mut self, message: MessageId, packed: &[u8]) {
        if let Some(later) = packed.last_chunk::<4>().and_then(|checksum| self.0.get_mut(checksum)) {
            later.push(message);
        }
    }

    /// Call it at the end of the round. It also replaces the answers of earlier releases, which name no entity.
    pub(super) fn replace_in(&mut self, receipts: &mut Receipts, now: LogTime) {
        if self.0.is_empty() {
            return;
        }
        let erased = receipts.iter().filter(|(message, packed)| self.covers(*message, packed));
        for message in Vec::from_iter(erased.map(|(message, _)| message)) {
            receipts.keep(now, message, 0, packed_for(&[], &ERASED_ANSWER));
        }
        self.0.clear();
    }

    fn covers(&self, message: MessageId, packed: &Bytes) -> bool {
        let mut checksum = packed.clone();
        let has_data = take_answer(&mut checksum).is_some_and(|answer| data_in(&answer).is_some());
        has_data
            && (checksum.is_empty()
                || self.0.get(&checksum[..]).is_some_and(|later| !later.contains(&message)))
    }
}

/// An answer as a receipt keeps it. If it can hold data, the checksum of its entity's name follows, which readers ignore.
pub(crate) fn packed_for(entity: &[u8], answered: &CallResult) -> Bytes {
    let bytes = data_in(answered).map(Bytes::len);
    let mut packed = BytesMut::with_capacity(bytes.map_or(0, |bytes| bytes + 9));
    put_answer(&mut packed, answered);
    if bytes.is_some() {
        packed.put_u32(crc32c::crc32c(entity));
    }
    packed.freeze()
}

/// The body of an answer, unless it is a single byte such as `()` or a `bool`.
pub(crate) const fn data_in(answered: &CallResult) -> Option<&Bytes> {
    match answered {
        CallResult::Success(answer) | CallResult::Unchanged(answer) if answer.len() > 1 => Some(answer),
        CallResult::Success(_)
        | CallResult::Unchanged(_)
        | CallResult::Failure(_)
        | CallResult::Elsewhere
        | CallResult::Unknown
        | CallResult::Locked
        | CallResult::Cut
        | CallResult::Undecided => None,
    }
}
