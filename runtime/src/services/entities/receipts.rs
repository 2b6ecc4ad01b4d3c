//! Writes the receipts by which any later owner answers a letter without handling it again.

use bytes::{Bytes, BytesMut};
use synod_protocols::shard::MessageId;

use crate::error::{AskError, Cause};
use crate::services::entities::change::Change;
use crate::services::entities::parcel::{Answered, put_answer};
use crate::services::entities::region::{Letter, Region};
use crate::services::entities::rounds::size_of_all;
use crate::services::entities::words::Resting;

/// A longer answer is not kept for a sender that asks again: it is told that its message took effect.
const KEPT_BYTES_MAX: usize = 64 << 10;
/// How many receipts may gather behind letters that keep failing, before they are dropped.
const PINNED_MAX: usize = 1024;
/// In place of a receipt: this letter is older than those that were dropped, and has not taken effect. An owner of release dea9174 gives it
/// as the answer, so the sender keeps the letter.
pub(super) const STILL_OPEN: Answered = Answered::Bad(AskError::not_executed(Cause::Unsupported));

/// Whether the sender is a shard, which sends a letter until it takes effect.
pub(super) const fn is_keeping(sender: u64) -> bool {
    sender >= MessageId::KEEPING
}

impl Region {
    /// The receipt for a letter.
    pub(super) fn receipt(&self, Letter { id, first }: Letter, answered: &Answered) -> Change {
        let answer = match answered {
            // Shards drop answers.
            Answered::Good(_) if is_keeping(id.sender) => packed(&Answered::Good(Bytes::new())),
            Answered::Good(answer) if answer.len() > KEPT_BYTES_MAX.min(self.round_bytes_max / 4) => {
                packed(&Answered::Bad(AskError::unknown(Cause::TooLarge)))
            }
            _ => packed(answered),
        };
        Change::Answered { letter: id, first, answer }
    }

    /// Writes receipts for the sender's earlier letters to an entity that `letter` changes.
    pub(super) fn record_earlier(&mut self, letter: Letter, entity: &[u8]) {
        for (number, answered) in self.unrecorded.take(letter.id.sender, entity) {
            let earlier = Letter { id: MessageId { number, ..letter.id }, ..letter };
            self.gather([self.receipt(earlier, &answered)]);
        }
    }

    /// Drops a shard's receipts that are kept only because earlier letters keep failing.
    pub(super) fn drop_pinned(&mut self, sender: u64, Resting { numbers, next }: &Resting) {
        // A letter under way may have a receipt that the journal lacks.
        if !is_keeping(sender) || self.counter.is_waiting(sender) {
            return;
        }
        let changes: Vec<Change> = self.journal.inspect(|journal| {
            let receipts = journal.receipts();
            if receipts.count(sender) <= PINNED_MAX + 2 * numbers.len() {
                return Vec::new();
            }
            let kept = numbers.iter().map(|&number| MessageId { sender, number }).filter_map(|letter| {
                let open = || (!receipts.is_past(letter)).then(|| packed(&STILL_OPEN));
                let answer = receipts.find(letter).cloned().or_else(open)?;
                Some(Change::Answered { letter, first: *next, answer })
            });
            kept.collect()
        });
        if !changes.is_empty() && size_of_all(&changes) <= self.round_bytes_max {
            self.gather(changes);
        }
    }
}

fn packed(answered: &Answered) -> Bytes {
    let mut packed = BytesMut::new();
    put_answer(&mut packed, answered);
    packed.freeze()
}
