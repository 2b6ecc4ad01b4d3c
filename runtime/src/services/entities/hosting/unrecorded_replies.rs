//! Remembers the answers to messages that changed nothing, until their sender has them.
//!
//! Such a message has no receipt, and may be handled again. That must not happen after a later message of its sender has changed the entity. So
//! the later message writes receipts for the earlier ones.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_protocols::shard::MessageId;

use crate::services::entities::routing::packing::CallResult;

/// Those of one tenure, by sender.
#[derive(Debug, Default)]
pub(crate) struct Unrecorded(BTreeMap<u64, OfSender>);

#[derive(Debug, Default)]
struct OfSender {
    /// The sender knows what became of all messages before this one.
    first: u64,
    answers: BTreeMap<u64, CallResult>,
    /// The messages for which no receipt is being written, each with its entity.
    open: Vec<(u64, Bytes)>,
}

impl Unrecorded {
    /// A sender has the answers to all messages before `first`.
    pub(crate) fn confirm(&mut self, sender: u64, first: u64) {
        let of = self.0.entry(sender).or_default();
        if first > of.first {
            of.first = first;
            of.answers = of.answers.split_off(&first);
            of.open.retain(|(number, _)| *number >= first);
        }
    }

    /// Whether this is a late copy of a message that its sender is done with.
    pub(crate) fn is_past(&self, letter: MessageId) -> bool {
        self.0.get(&letter.sender).is_some_and(|of| letter.number < of.first)
    }

    pub(crate) fn add(&mut self, letter: MessageId, entity: &Bytes, answered: &CallResult) {
        let of = self.0.entry(letter.sender).or_default();
        of.answers.insert(letter.number, answered.clone());
        of.open.push((letter.number, entity.clone()));
    }

    pub(crate) fn find(&self, letter: MessageId) -> Option<&CallResult> {
        self.0.get(&letter.sender)?.answers.get(&letter.number)
    }

    /// The messages that need a receipt when their sender changes this entity.
    pub(crate) fn take(&mut self, sender: u64, entity: &[u8]) -> Vec<(u64, CallResult)> {
        let Some(OfSender { answers, open, .. }) = self.0.get_mut(&sender) else { return Vec::new() };
        let taken = open.extract_if(.., |(_, to)| to == entity);
        taken.filter_map(|(number, _)| Some((number, answers.get(&number)?.clone()))).collect()
    }

    /// Forgets the answers to senders with no message under way. A later message of theirs travels behind the unanswered ones, which are then handled
    /// again before it.
    pub(crate) fn sweep(&mut self, is_waiting: impl Fn(u64) -> bool) {
        for (_, of) in
            self.0.iter_mut().filter(|(sender, of)| !of.answers.is_empty() && !is_waiting(**sender))
        {
            *of = OfSender { first: of.first, ..OfSender::default() };
        }
    }
}
