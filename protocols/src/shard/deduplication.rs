//! Deduplicates messages to a shard, so that one that is sent again takes effect once.
//!
//! A sender numbers its messages. When a message changes something, the owner writes the message's number and answer beside the change.
//! A later owner finds them there, and answers the message without handling it again. A message without a receipt is handled again.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::types::LogTime;

/// How long answers are kept for a sender that is silent. A message is not sent again for so long.
pub const RECEIPTS_KEPT: Duration = Duration::from_secs(600);

/// A message among all messages to a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MessageId {
    /// The sender, which no other process is. One that keeps its messages until they are answered has a name from [`MessageId::KEEPING`] on.
    pub sender: u64,
    /// Its number among those of the sender, which grows.
    pub number: u64,
}

impl MessageId {
    /// The answers to such senders are kept for as long as it takes.
    pub const KEEPING: u64 = 1 << 63;
    /// Marks the names of clients, so that none can pass for a member.
    pub const CLIENT: u64 = 1 << 62;
}

/// The answers to messages that changed something, as the shard's log has them: the same on every replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipts {
    senders: BTreeMap<u64, SenderReceipts>,
    /// When senders were last looked through for silent ones.
    swept: LogTime,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct SenderReceipts {
    /// The sender knows what became of all messages before this one.
    first: u64,
    answers: BTreeMap<u64, Bytes>,
    used: LogTime,
}

impl Receipts {
    /// A message has changed something, and is answered like this. Its sender knows what became of all its messages before `first`.
    pub fn keep(&mut self, now: LogTime, letter: MessageId, first: u64, answer: Bytes) {
        let kept = self.senders.entry(letter.sender).or_default();
        kept.used = now;
        if first > kept.first {
            kept.first = first;
            kept.answers = kept.answers.split_off(&first);
        }
        kept.answers.insert(letter.number, answer);
        if now >= self.swept.after(RECEIPTS_KEPT) {
            self.swept = now;
            let is_kept = |sender: u64| sender >= MessageId::KEEPING;
            self.senders.retain(|sender, kept| is_kept(*sender) || now < kept.used.after(RECEIPTS_KEPT));
        }
    }

    /// Forgets the senders that keep their messages.
    #[doc(hidden)]
    pub fn forget_keeping(&mut self) {
        self.senders.retain(|sender, _| *sender < MessageId::KEEPING);
    }

    /// The answer to a message that changed something.
    #[must_use]
    pub fn find(&self, letter: MessageId) -> Option<&Bytes> {
        self.senders.get(&letter.sender)?.answers.get(&letter.number)
    }

    /// All kept answers, with their messages.
    pub fn iter(&self) -> impl Iterator<Item = (MessageId, &Bytes)> {
        self.senders.iter().flat_map(|(&sender, kept)| {
            kept.answers.iter().map(move |(&number, answer)| (MessageId { sender, number }, answer))
        })
    }

    /// The last message of a sender that changed something, or zero.
    #[must_use]
    pub fn last(&self, sender: u64) -> u64 {
        self.senders.get(&sender).and_then(|kept| kept.answers.last_key_value()).map_or(0, |(last, _)| *last)
    }

    /// How many answers to a sender are kept.
    #[must_use]
    pub fn count(&self, sender: u64) -> usize {
        self.senders.get(&sender).map_or(0, |kept| kept.answers.len())
    }

    /// How many answers are kept.
    #[must_use]
    pub fn total(&self) -> usize {
        self.senders.values().map(|kept| kept.answers.len()).sum()
    }

    /// Whether the sender of a message has had its answer.
    #[must_use]
    pub fn is_past(&self, letter: MessageId) -> bool {
        self.senders.get(&letter.sender).is_some_and(|kept| letter.number < kept.first)
    }
}

/// The messages that an owner has under way in its tenure; `T` is where an answer goes.
#[derive(Debug)]
pub struct InFlightMessages<T> {
    waiting: BTreeMap<MessageId, Tickets<T>>,
    /// The last message of each sender.
    last: BTreeMap<u64, u64>,
}

/// The places for the answer to one message. Nearly always there is one, which needs no allocation.
#[derive(Debug)]
struct Tickets<T> {
    first: T,
    later: Vec<T>,
}

/// What is to be done with a message.
#[derive(Debug, PartialEq, Eq)]
pub enum Arrival<T> {
    /// It is handled now. If its answer cannot leave at once, it waits with [`InFlightMessages::hold`].
    Handle(T),
    /// It is under way since an earlier arrival, and answered with that.
    Waits,
    /// It took effect before. This is the answer.
    Answered(T, Bytes),
    /// It was answered before, and its sender knows that. This is a copy that was late.
    Late(T),
}

impl<T> Default for InFlightMessages<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), last: BTreeMap::new() }
    }
}

impl<T> InFlightMessages<T> {
    /// A message arrives. `receipts` are those of this node's replica, which has applied at least the beginning of the tenure.
    pub fn arrive(
        &mut self,
        letter: MessageId,
        is_again: bool,
        ticket: T,
        receipts: &Receipts,
    ) -> Arrival<T> {
        let last = self.last.entry(letter.sender).or_default();
        if is_again {
            if let Some(tickets) = self.waiting.get_mut(&letter) {
                tickets.later.push(ticket);
                return Arrival::Waits;
            }
            if let Some(answer) = receipts.find(letter) {
                return Arrival::Answered(ticket, answer.clone());
            }
            if receipts.is_past(letter) {
                return Arrival::Late(ticket);
            }
        } else if letter.number <= *last {
            return Arrival::Late(ticket);
        }
        *last = letter.number.max(*last);
        Arrival::Handle(ticket)
    }

    /// The answer to a message leaves later. Until then, the same message is not handled again.
    pub fn hold(&mut self, letter: MessageId, ticket: T) {
        match self.waiting.entry(letter) {
            Entry::Vacant(place) => _ = place.insert(Tickets { first: ticket, later: Vec::new() }),
            Entry::Occupied(tickets) => tickets.into_mut().later.push(ticket),
        }
    }

    /// Whether a message of this sender is under way.
    #[must_use]
    pub fn is_waiting(&self, sender: u64) -> bool {
        let first = self.waiting.range(MessageId { sender, number: 0 }..).next();
        first.is_some_and(|(letter, _)| letter.sender == sender)
    }

    /// How many senders it remembers.
    #[must_use]
    pub fn senders(&self) -> usize {
        self.last.len()
    }

    /// A message is not under way any more. Gives where its answer goes.
    pub fn leave(&mut self, letter: MessageId) -> Vec<T> {
        self.leave_each(letter).collect()
    }

    /// As [`InFlightMessages::leave`], without an allocation.
    #[doc(hidden)]
    pub fn leave_each(&mut self, letter: MessageId) -> impl Iterator<Item = T> + use<T> {
        let tickets = self.waiting.remove(&letter);
        tickets.into_iter().flat_map(|Tickets { first, later }| std::iter::once(first).chain(later))
    }
}
