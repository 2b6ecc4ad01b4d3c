//! Remembers the answers to messages that changed nothing, until their sender has them.
//!
//! Such a message has no receipt, and may be handled again. That must not happen after a later message of its sender has changed the entity. So
//! the later message writes receipts for the earlier ones.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use synod_protocols::shard::MessageId;

use crate::persistence::call_result::CallResult;
use crate::persistence::erased_answers::{ERASED_ANSWER, data_in};

/// Those of one tenure, by sender.
#[derive(Debug, Default)]
pub(crate) struct Unrecorded(BTreeMap<u64, OfSender>);

#[derive(Debug, Default)]
struct OfSender {
    /// The sender knows what became of all messages before this one.
    first: u64,
    /// Ordered by number.
    answers: VecDeque<UnrecordedAnswer>,
}

#[derive(Debug)]
struct UnrecordedAnswer {
    number: u64,
    answer: CallResult,
    /// The message's entity, until a receipt is written.
    entity: Option<Bytes>,
}

impl Unrecorded {
    /// A sender has the answers to all messages before `first`.
    pub(crate) fn confirm(&mut self, sender: u64, first: u64) {
        let of = self.0.entry(sender).or_default();
        if first > of.first {
            of.first = first;
            while of.answers.pop_front_if(|it| it.number < first).is_some() {}
        }
    }

    /// Whether this is a late copy of a message that its sender is done with.
    pub(crate) fn is_past(&self, letter: MessageId) -> bool {
        self.0.get(&letter.sender).is_some_and(|of| letter.number < of.first)
    }

    pub(crate) fn add(&mut self, letter: MessageId, entity: &Bytes, answered: &CallResult) {
        let of = self.0.entry(letter.sender).or_default();
        let added = UnrecordedAnswer {
            number: letter.number,
            answer: answered.clone(),
            entity: Some(entity.clone()),
        };
        match of.position(letter.number) {
            Ok(at) => of.answers[at] = added,
            Err(at) => of.answers.insert(at, added),
        }
    }

    pub(crate) fn find(&self, letter: MessageId) -> Option<&CallResult> {
        let of = self.0.get(&letter.sender)?;
        Some(&of.answers[of.position(letter.number).ok()?].answer)
    }

    /// The messages that need a receipt when their sender changes this entity.
    pub(crate) fn take(&mut self, sender: u64, entity: &[u8]) -> Vec<(u64, CallResult)> {
        let answers = self.0.get_mut(&sender).into_iter().flat_map(|of| &mut of.answers);
        let taken = |it: &mut UnrecordedAnswer| {
            it.entity.take_if(|to| to == entity).map(|_| (it.number, it.answer.clone()))
        };
        answers.filter_map(taken).collect()
    }

    /// Keeps the answers of an erased entity out of later receipts.
    pub(crate) fn erase(&mut self, entity: &[u8]) {
        for it in self.0.values_mut().flat_map(|of| &mut of.answers) {
            if it.entity.as_deref() == Some(entity) && data_in(&it.answer).is_some() {
                it.answer = ERASED_ANSWER;
            }
        }
    }

    /// Forgets the answers to senders with no message under way. A later message of theirs travels behind the unanswered ones, which are then handled
    /// again before it.
    pub(crate) fn sweep(&mut self, is_waiting: impl Fn(u64) -> bool) {
        for (_, of) in
            self.0.iter_mut().filter(|(sender, of)| of.answers.capacity() > 0 && !is_waiting(**sender))
        {
            of.answers = VecDeque::new();
        }
    }
}

impl OfSender {
    fn position(&self, number: u64) -> Result<usize, usize> {
        if self.answers.back().is_none_or(|last| last.number < number) {
            return Err(self.answers.len());
        }
        self.answers.binary_search_by_key(&number, |it| it.number)
    }
}
