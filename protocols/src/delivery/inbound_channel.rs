//! The consumer's end of a channel: the messages received in order, and how far each is handled.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use crate::delivery::message::Message;
use crate::delivery::numbers::{ChannelId, Position, Sequence};
use crate::types::Timestamp;

/// How far a producer may run ahead of the first job that is neither done nor given back.
const AHEAD_MAX: u64 = 1 << 14;

/// For how long a job stays where it waits that was somewhere else before, or that a handler has had in vain: it would go from one to the
/// other and back.
const STICKY_PERIOD: Duration = Duration::from_secs(1);

/// A message that has come.
#[derive(Clone, Debug)]
pub(super) struct ReceivedMessage {
    pub(super) position: Position,
    pub(super) sequence: Sequence,
    pub(super) payload: Bytes,
    /// How often a handler has given it back.
    pub(super) attempts: u32,
    /// Whether it is not given back at once while it waits.
    pub(super) stays: bool,
    pub(super) stage: HandlingState,
}

impl ReceivedMessage {
    /// It is done. [`InboundChannel::advance`] then removes it.
    pub(super) fn finish(&mut self) {
        (self.stage, self.payload) = (HandlingState::Done, Bytes::new());
    }

    /// It goes back to the producer: its place is kept until that one knows.
    pub(super) fn give_back(&mut self) {
        (self.stage, self.payload) = (HandlingState::Back, Bytes::new());
    }

    fn is_waiting(&self) -> bool {
        matches!(self.stage, HandlingState::Waiting(_))
    }

    /// When it may be handed out. `is_blocked` says whether an earlier message has to go first, and is updated for the next one.
    fn due_at(&self, in_order: bool, is_blocked: &mut bool) -> Option<Timestamp> {
        match self.stage {
            HandlingState::Waiting(from) => (!std::mem::replace(is_blocked, in_order)).then_some(from),
            HandlingState::SetAside(from) => Some(from),
            HandlingState::InHand | HandlingState::Back | HandlingState::Done => None,
        }
    }

    /// Whether somebody else may have it.
    fn is_spare(&self, now: Timestamp) -> bool {
        match self.stage {
            HandlingState::Waiting(from) => {
                (!self.stays && self.attempts == 0) || now.since(from) >= STICKY_PERIOD
            }
            HandlingState::SetAside(_)
            | HandlingState::InHand
            | HandlingState::Back
            | HandlingState::Done => false,
        }
    }
}

/// How far a message has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HandlingState {
    /// It is to be handed out, not before this.
    Waiting(Timestamp),
    /// As `Waiting`, for a message that cannot be read. It is outside the order, and takes no room from later ones.
    SetAside(Timestamp),
    /// The handler has it.
    InHand,
    /// It is not done, and the producer is to have it back.
    Back,
    /// It is confirmed, or the producer knows that it has it back.
    Done,
}

/// One way from a producer.
#[derive(Clone, Debug)]
pub(super) struct InboundChannel {
    pub(super) id: ChannelId,
    /// Everything up to here has come.
    received: Position,
    /// The messages that are not done, by position. So one that stays open does not make later scans longer.
    slots: VecDeque<ReceivedMessage>,
    /// Whether the producer was told that something is missing, since something came.
    pub(super) complained: bool,
    /// How far it was told that it may send.
    told: Position,
    /// Whether it is to hear of a confirmation, or of what it cannot know otherwise.
    pub(super) owed: bool,
    /// Whether these are jobs, which may go back to the producer.
    pub(super) is_jobs: bool,
    /// When something came over it last.
    pub(super) heard: Timestamp,
    /// How many messages the handler would have begun at once when the producer was told last.
    pub(super) told_free: u32,
}

impl InboundChannel {
    pub(super) fn new(id: ChannelId, ahead: u32) -> Self {
        Self {
            id,
            received: Position(0),
            slots: VecDeque::new(),
            complained: false,
            told: Position(u64::from(ahead)),
            owed: false,
            is_jobs: false,
            heard: Timestamp::ZERO,
            told_free: 0,
        }
    }

    /// The producer has spoken. Of jobs it says up to where it knows what has become of them.
    pub(super) fn hear(&mut self, now: Timestamp, settled: Option<Position>) {
        self.heard = now;
        let Some(settled) = settled else { return };
        self.is_jobs = true;
        for slot in self.slots.iter_mut().take_while(|slot| slot.position <= settled) {
            if slot.stage == HandlingState::Back {
                slot.stage = HandlingState::Done;
            }
        }
        self.advance();
    }

    /// The next place to be filled.
    pub(super) fn next(&self) -> Position {
        self.received.next()
    }

    /// Everything up to here is confirmed.
    fn confirmed(&self) -> Position {
        self.slots.front().map_or(self.received, |slot| slot.position.previous())
    }

    /// Whether a message of so many bytes in the next place is within what the producer was granted. What it takes for unconfirmed is at
    /// least what is so here, and one message alone may have any size.
    pub(super) fn allows(&self, bytes: usize, bytes_max: u32) -> bool {
        let held: usize = self.slots.iter().map(|slot| slot.payload.len()).sum();
        self.next() <= self.told && (held == 0 || held + bytes <= bytes_max as usize)
    }

    /// Puts what came into the next place.
    pub(super) fn push(&mut self, slot: ReceivedMessage) {
        self.received = slot.position;
        self.complained = false;
        if slot.stage != HandlingState::Done {
            self.slots.push_back(slot);
        }
    }

    /// The first message that is to be handed out by now. Where order counts, it is the first that is not with the handler.
    pub(super) fn due(&mut self, now: Timestamp, in_order: bool) -> Option<&mut ReceivedMessage> {
        let mut is_blocked = false;
        self.slots.iter_mut().find(|slot| slot.due_at(in_order, &mut is_blocked).is_some_and(|at| at <= now))
    }

    /// When the next message may be handed out, which may have been.
    pub(super) fn deadline(&self, in_order: bool) -> Option<Timestamp> {
        let mut is_blocked = false;
        self.slots.iter().filter_map(|slot| slot.due_at(in_order, &mut is_blocked)).min()
    }

    /// Whether a message is still to be handed out.
    pub(super) fn has_pending(&self) -> bool {
        self.deadline(false).is_some()
    }

    /// The message with this number, if the handler has it and it came over this channel.
    pub(super) fn in_hand(&mut self, sequence: Sequence) -> Option<&mut ReceivedMessage> {
        self.slots.iter_mut().find(|slot| slot.sequence == sequence && slot.stage == HandlingState::InHand)
    }

    /// How many messages wait for the handler.
    pub(super) fn waiting(&self) -> u32 {
        u32::try_from(self.slots.iter().filter(|slot| slot.is_waiting()).count()).unwrap_or(u32::MAX)
    }

    /// How many jobs wait for the handler that the producer may have back.
    pub(super) fn spare_jobs(&self, now: Timestamp) -> u32 {
        let spare = self.slots.iter().filter(|slot| self.is_jobs && slot.is_spare(now));
        u32::try_from(spare.count()).unwrap_or(u32::MAX)
    }

    /// Gives jobs back that wait for the handler, at most so many, the last ones first.
    pub(super) fn spare(&mut self, now: Timestamp, count: u32) {
        if self.is_jobs {
            let waiting = self.slots.iter_mut().rev().filter(|slot| slot.is_spare(now));
            waiting.take(count as usize).for_each(ReceivedMessage::give_back);
        }
    }

    /// Removes the messages that are done.
    pub(super) fn advance(&mut self) {
        while self.slots.front().is_some_and(|slot| slot.stage == HandlingState::Done) {
            self.slots.pop_front();
        }
        self.slots.retain(|slot| slot.stage != HandlingState::Done);
    }

    /// Whether the producer should hear of confirmations at once: it might be waiting for them.
    pub(super) fn is_pressing(&self, ahead: u32) -> bool {
        let more = self.grant(ahead).0.saturating_sub(self.told.0);
        self.waiting() == 0 || 2 * more >= u64::from(ahead)
    }

    /// How far the producer may send: so that `ahead` messages are here at most that are neither done nor given back.
    fn grant(&self, ahead: u32) -> Position {
        let is_here = |slot: &&ReceivedMessage| slot.is_waiting() || slot.stage == HandlingState::InHand;
        let here = self.slots.iter().filter(is_here).count() as u64;
        let last = self.received.0 + u64::from(ahead).saturating_sub(here);
        Position(last.min(self.confirmed().0 + AHEAD_MAX.max(u64::from(ahead))))
    }

    /// What the producer is told: what has become of what came, how far it may send, and how many more messages the handler would begin.
    pub(super) fn report(&mut self, now: Timestamp, ahead: u32, free: u32, missing: bool) -> Message {
        (self.owed, self.told_free) = (false, free);
        self.told = self.told.max(self.grant(ahead));
        let (mut beyond, mut back) = (Vec::new(), Vec::new());
        let successors = self.slots.iter().skip(1).map(|slot| slot.position).chain([self.next()]);
        for (slot, successor) in self.slots.iter().zip(successors) {
            if slot.stage == HandlingState::Back {
                back.push((slot.position.0, slot.attempts));
            }
            if slot.position.next() < successor {
                beyond.push((slot.position.next().0, successor.previous().0));
            }
        }
        Message::State {
            channel: self.id,
            received: self.received,
            confirmed: self.confirmed(),
            beyond,
            upto: self.told,
            missing,
            back,
            waiting: self.spare_jobs(now),
            free,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn done_messages_behind_an_open_one_take_no_slot_and_are_reported_as_ranges() {
        let mut channel = InboundChannel::new(ChannelId(1), 8);
        for number in 1..=6 {
            channel.push(ReceivedMessage {
                position: Position(number),
                sequence: Sequence(number),
                payload: Bytes::new(),
                attempts: 0,
                stays: false,
                stage: HandlingState::InHand,
            });
        }
        for number in [1, 3, 4, 6] {
            channel.in_hand(Sequence(number)).unwrap().finish();
            channel.advance();
        }
        assert_eq!(channel.slots.len(), 2);
        let Message::State { received, confirmed, beyond, .. } = channel.report(Timestamp::ZERO, 8, 0, false)
        else {
            panic!("a report is a state")
        };
        assert_eq!((received, confirmed), (Position(6), Position(1)));
        assert_eq!(beyond, [(3, 4), (6, 6)]);
    }
}
