//! Writes the receipts by which any later owner answers a message without handling it again.

use bytes::Bytes;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::OutboxTraffic;
use synod_wire::error::{AskError, Cause};

use crate::features::shard_turn::CallOrigin;
use crate::host::region::Region;
use crate::messages::delivery::Retrying;
use crate::messages::transactions::traffic_of;
use crate::persistence::call_result::{CallResult, STILL_OPEN};
use crate::persistence::change::{ShardChange, size_of_all};
use crate::persistence::erased_answers::packed_for;

/// A longer answer is not kept for a sender that asks again: it is told that its message took effect.
const KEPT_BYTES_MAX: usize = 64 << 10;
/// How many receipts may gather behind messages that keep failing, before they are dropped.
const PINNED_MAX: usize = 1024;

/// Whether the sender is a shard, which sends a message until it takes effect.
pub(crate) const fn is_keeping(sender: u64) -> bool {
    sender >= MessageId::KEEPING
}

impl Region {
    /// Whether another shard's send has to wait for those from before a division, which do not name their senders.
    pub(super) fn is_behind_inherited(&self, sender: u64, entity: &str, message: u32) -> bool {
        is_keeping(sender)
            && sender != self.own_sender
            && traffic_of(message) == OutboxTraffic::Send
            && self.journal.inspect(|it| it.outbox().last_inherited(entity).is_some())
    }

    /// The receipt for a message.
    pub(crate) fn receipt(
        &self,
        CallOrigin { id, first }: CallOrigin,
        entity: &[u8],
        answered: &CallResult,
    ) -> ShardChange {
        let packed = |answered: &CallResult| packed_for(entity, answered);
        let answer = match answered {
            // Shards drop answers.
            CallResult::Success(_) if is_keeping(id.sender) => packed(&CallResult::Success(Bytes::new())),
            CallResult::Success(answer)
                if answer.len() > KEPT_BYTES_MAX.min(self.settings.round_bytes_max / 4) =>
            {
                packed(&CallResult::Failure(AskError::unknown(Cause::TooLarge)))
            }
            _ => packed(answered),
        };
        ShardChange::Answered { letter: id, first, answer }
    }

    /// Writes receipts for the sender's earlier messages to an entity that `letter` changes.
    pub(crate) fn record_earlier(&mut self, letter: CallOrigin, entity: &[u8]) {
        for (number, answered) in self.tenure.replies.unrecorded.take(letter.id.sender, entity) {
            let earlier = CallOrigin { id: MessageId { number, ..letter.id }, ..letter };
            self.gather([self.receipt(earlier, entity, &answered)]);
        }
    }

    /// Drops a shard's receipts that are kept only because earlier messages keep failing.
    pub(crate) fn drop_pinned(&mut self, sender: u64, Retrying { numbers, next }: &Retrying) {
        // A message under way may have a receipt that the journal lacks.
        if !is_keeping(sender) || self.tenure.replies.in_flight.is_waiting(sender) {
            return;
        }
        let changes: Vec<ShardChange> = self.journal.inspect(|journal| {
            let receipts = journal.receipts();
            if receipts.count(sender) <= PINNED_MAX + 2 * numbers.len() {
                return Vec::new();
            }
            let kept = numbers.iter().map(|&number| MessageId { sender, number }).filter_map(|letter| {
                let open = || (!receipts.is_past(letter)).then(|| packed_for(&[], &STILL_OPEN));
                let answer = receipts.find(letter).cloned().or_else(open)?;
                Some(ShardChange::Answered { letter, first: *next, answer })
            });
            kept.collect()
        });
        if !changes.is_empty() && size_of_all(&changes) <= self.settings.round_bytes_max {
            self.gather(changes);
        }
    }
}

pub(crate) const fn refused(cause: Cause) -> CallResult {
    CallResult::Failure(AskError::not_executed(cause))
}
