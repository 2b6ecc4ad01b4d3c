//! Sends, replies and events of one machine that wait until a write is durable.
//!
//! Of the messages to one peer that wait for the same write, those that another one covers are left out. A disk that stands still does not
//! let answers pile up.

use std::collections::VecDeque;

use crate::protocol::{Effect, Protocol};
use crate::types::WriteId;

/// What waits, by the write that it waits for; for the same write, in the order in which the machine asked for it.
#[derive(Clone, Debug)]
pub(super) struct WriteBarrier<P: Protocol> {
    durable: WriteId,
    waiting: VecDeque<Effect<P>>,
}

impl<P: Protocol> WriteBarrier<P> {
    pub(super) fn new() -> Self {
        Self { durable: WriteId::ZERO, waiting: VecDeque::new() }
    }

    /// Gives the effect back if the write before it is durable, and keeps it otherwise.
    pub(super) fn pass(&mut self, effect: Effect<P>) -> Option<Effect<P>> {
        let after = effect.after();
        if after <= self.durable {
            return Some(effect);
        }
        if self.is_covered(after, &effect) {
            return None;
        }
        if self.waiting.len() == self.waiting.capacity() && self.waiting.len() < 4 {
            // Most machines have one or two, and a queue would make room for four.
            self.waiting.reserve_exact(1);
        }
        if self.waiting.back().is_none_or(|last| last.after() <= after) {
            self.waiting.push_back(effect);
        } else {
            // It waits for an earlier write than others do.
            let place = self.waiting.partition_point(|earlier| earlier.after() <= after);
            self.waiting.insert(place, effect);
        }
        None
    }

    /// Every write up to `id` is durable.
    pub(super) fn open(&mut self, id: WriteId) {
        self.durable = self.durable.max(id);
    }

    /// Takes the next effect that no longer waits.
    pub(super) fn release(&mut self) -> Option<Effect<P>> {
        let durable = self.durable;
        self.waiting.pop_front_if(|effect| effect.after() <= durable)
    }

    /// What waits, in order.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Effect<P>> {
        self.waiting.iter()
    }

    /// The last write known to be durable.
    pub(super) fn durable(&self) -> WriteId {
        self.durable
    }

    /// Drops everything that waits.
    pub(super) fn clear(&mut self) {
        self.waiting = VecDeque::new();
    }

    /// Gives back memory that is not used.
    pub(super) fn shrink(&mut self) {
        self.waiting.shrink_to_fit();
    }

    /// Whether a message that waits for the same write covers this one. Removes those that this one covers.
    fn is_covered(&mut self, after: WriteId, effect: &Effect<P>) -> bool {
        let Effect::Send { to, message, .. } = effect else { return false };
        let mut at = self.waiting.partition_point(|earlier| earlier.after() < after);
        while let Some(earlier) = self.waiting.get(at) {
            if let Effect::Send { to: other, message: before, .. } = earlier
                && other == to
            {
                if P::covers(before, message) {
                    return true;
                }
                if P::covers(message, before) {
                    self.waiting.remove(at);
                    continue;
                }
            }
            at += 1;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::raft::{AppendResult, Epoch, Message, Raft, Voice};
    use crate::types::{LogIndex, NodeId, Term};

    fn to(node: u64, message: Message, after: u64) -> Effect<Raft> {
        Effect::Send { to: NodeId(node), message, after: WriteId(after) }
    }

    fn holds(epoch: u64, index: u64) -> Message {
        let result = AppendResult::Matched(LogIndex(index));
        Message::AppendReply { term: Term(2), epoch: Epoch(epoch), result, voice: Voice::default() }
    }

    fn alive(round: u64) -> Message {
        let (term, epoch, voice) = (Term(2), Epoch(1), Voice::default());
        Message::HeartbeatReply {
            term,
            epoch,
            round,
            voice,
            rejoin: false,
            promise: Duration::ZERO,
            full: false,
        }
    }

    #[test]
    fn answers_to_a_leader_do_not_pile_up_behind_a_disk_that_stands_still() {
        let mut barrier = WriteBarrier::<Raft>::new();
        for round in 1..=1_000 {
            assert!(barrier.pass(to(1, alive(round), 1)).is_none());
            assert!(barrier.pass(to(1, holds(1, 7 + round % 2), 1)).is_none());
        }
        assert!(barrier.waiting.len() == 2, "{}", barrier.waiting.len());
        barrier.open(WriteId(1));
        let said: Vec<_> = std::iter::from_fn(|| barrier.release()).collect();
        let last = |message: &Message| {
            said.iter().any(|it| matches!(it, Effect::Send { message: said, .. } if said == message))
        };
        assert!(last(&alive(1_000)) && last(&holds(1, 8)), "{said:?}");
    }

    #[test]
    fn what_says_something_else_waits_in_its_place() {
        let mut barrier = WriteBarrier::<Raft>::new();
        let lines =
            [to(1, holds(1, 7), 1), to(2, holds(1, 8), 1), to(1, holds(2, 8), 1), to(1, holds(1, 8), 2)];
        for line in lines {
            assert!(barrier.pass(line).is_none());
        }
        barrier.open(WriteId(1));
        let of_first = std::iter::from_fn(|| barrier.release()).count();
        assert_eq!(of_first, 3, "another peer, another replication, another write");
        barrier.open(WriteId(2));
        assert!(barrier.release().is_some() && barrier.release().is_none());
    }
}
