//! The consuming role: it puts what comes into order, hands it out, and tells producers what is confirmed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::delivery::config::{Config, ConsumerOptions};
use crate::delivery::inbound_channel::{HandlingState, InboundChannel, ReceivedMessage};
use crate::delivery::message::{Event, Message, Ticket};
use crate::delivery::numbers::{ChannelId, ConsumerId, Position, Sequence, StreamId};
use crate::delivery::role_effects::RoleEffects;
use crate::delivery::stream::Stream;
use crate::types::{NodeId, Timestamp};

/// One node's consumer of a queue.
#[derive(Clone, Debug)]
pub(super) struct Consumer {
    pub(super) id: ConsumerId,
    config: Config,
    options: ConsumerOptions,
    streams: BTreeMap<NodeId, Stream>,
    /// What the handler has.
    in_hand: BTreeSet<Ticket>,
    /// Whose message was handed out last: the others come first.
    served: NodeId,
    /// When producers are told of confirmations at the latest.
    tell_at: Option<Timestamp>,
}

/// A message on its way to a consumer.
#[derive(Debug)]
pub(super) struct Delivered {
    pub(super) stream: StreamId,
    pub(super) channel: ChannelId,
    pub(super) position: Position,
    pub(super) sequence: Sequence,
    pub(super) payload: Bytes,
    pub(super) attempts: u32,
    pub(super) stays: bool,
    pub(super) settled: Option<Position>,
}

impl Consumer {
    pub(super) fn new(config: Config, options: ConsumerOptions, id: ConsumerId) -> Self {
        let (streams, in_hand) = (BTreeMap::new(), BTreeSet::new());
        Self { id, config, options, streams, in_hand, served: NodeId::ZERO, tell_at: None }
    }

    /// Says to a producer, or who may be one, that it takes messages.
    pub(super) fn announce_ready(&self, to: NodeId, effects: &mut RoleEffects) {
        let ConsumerOptions { ahead: messages, bytes, .. } = self.options;
        effects.send(to, Message::Ready { consumer: self.id, messages, bytes, free: self.free() });
    }

    /// Says that it takes nothing any more.
    pub(super) fn leave(&self, reachable: &BTreeSet<NodeId>, effects: &mut RoleEffects) {
        for &peer in reachable {
            effects.send(peer, Message::Leave { consumer: self.id });
        }
    }

    /// Takes a message.
    pub(super) fn take(
        &mut self,
        now: Timestamp,
        from: NodeId,
        delivered: Delivered,
        effects: &mut RoleEffects,
    ) {
        let Delivered { stream: id, channel, position, sequence, payload, attempts, stays, settled } =
            delivered;
        let stream = self.streams.entry(from).or_default();
        if stream.has_retired(channel) {
            effects.reached("a message over a channel that was given up");
            return effects.send(from, Message::Gone { channel });
        }
        let inbound = stream.enter(id, channel, self.options.ahead);
        inbound.hear(now, settled);
        if position < inbound.next() {
            effects.reached("a message that had come before");
            effects.emit(Event::Repeated);
            return self.report(now, from, false, effects);
        }
        if position > inbound.next() {
            if !std::mem::replace(&mut inbound.complained, true) {
                effects.reached("a message after a gap");
                self.report(now, from, true, effects);
            }
            return;
        }
        if !inbound.allows(payload.len(), self.options.bytes) {
            return effects.reached("a producer sends more than it may");
        }
        let ticket = Ticket { consumer: self.id, producer: from, stream: id, sequence };
        let is_done = stream.done.contains(sequence.0);
        let stage = if is_done {
            effects.reached("a message that was confirmed before");
            effects.emit(Event::Repeated);
            HandlingState::Done
        } else if self.in_hand.contains(&ticket) {
            effects.reached("a message that the handler has");
            effects.emit(Event::Repeated);
            HandlingState::InHand
        } else {
            HandlingState::Waiting(now)
        };
        let Some(inbound) = &mut stream.inbound else { unreachable!("it was entered above") };
        inbound.push(ReceivedMessage { position, sequence, payload, attempts, stays, stage });
        self.hand_out(now, effects);
        // Of a job that has to wait the producer hears too: it may know somebody who has nothing to do.
        let waits = |inbound: &InboundChannel| inbound.spare_jobs(now) > 0;
        if stage == HandlingState::Done || self.inbound(from).is_some_and(waits) {
            self.owe(now, from, effects);
        }
    }

    /// Answers who asks where a channel stands, and gives back as many jobs as others would begin at once.
    pub(super) fn answer(
        &mut self,
        now: Timestamp,
        from: NodeId,
        (id, channel): (StreamId, ChannelId),
        (free, settled): (u32, Option<Position>),
        effects: &mut RoleEffects,
    ) {
        let stream = self.streams.entry(from).or_default();
        if stream.has_retired(channel) {
            return effects.send(from, Message::Gone { channel });
        }
        let inbound = stream.enter(id, channel, self.options.ahead);
        inbound.hear(now, settled);
        inbound.spare(now, free);
        self.report(now, from, true, effects);
    }

    /// A producer has given a channel up.
    pub(super) fn closed(&mut self, from: NodeId, channel: ChannelId, effects: &mut RoleEffects) {
        let Some(stream) = self.streams.get_mut(&from) else { return };
        if stream.inbound.as_ref().is_some_and(|inbound| inbound.id == channel) {
            effects.reached("a channel that the producer has given up");
            stream.retire();
            self.announce_ready(from, effects);
        }
    }

    /// What was handed out is done.
    pub(super) fn confirm(&mut self, now: Timestamp, ticket: Ticket, effects: &mut RoleEffects) {
        if !self.in_hand.remove(&ticket) {
            return effects.reached("confirmed what is not in hand");
        }
        let Ticket { producer, stream: id, sequence, .. } = ticket;
        let mut is_news = false;
        if let Some(stream) = self.streams.get_mut(&producer).filter(|stream| stream.id == id) {
            stream.done.insert(sequence.0);
            if let Some(inbound) = &mut stream.inbound
                && let Some(slot) = inbound.in_hand(sequence)
            {
                slot.finish();
                inbound.advance();
                is_news = true;
            }
        }
        self.hand_out(now, effects);
        if is_news {
            self.owe(now, producer, effects);
        }
    }

    /// What was handed out is not done. A job goes back to its producer, which may know somebody else; what has an order is handed out again.
    pub(super) fn take_back(&mut self, now: Timestamp, ticket: Ticket, effects: &mut RoleEffects) {
        if !self.in_hand.remove(&ticket) {
            return effects.reached("given back what is not in hand");
        }
        effects.emit(Event::Returned);
        let Ticket { producer, stream: id, sequence, .. } = ticket;
        let stream = self.streams.get_mut(&producer).filter(|stream| stream.id == id);
        let mut goes_back = false;
        if let Some(inbound) = stream.and_then(|stream| stream.inbound.as_mut()) {
            goes_back = inbound.is_jobs;
            if let Some(slot) = inbound.in_hand(sequence) {
                slot.attempts = slot.attempts.saturating_add(1);
                slot.stage = HandlingState::Waiting(now.after(self.config.rest(slot.attempts)));
                if goes_back {
                    slot.give_back();
                }
            }
        }
        self.hand_out(now, effects);
        if goes_back {
            self.report(now, producer, false, effects);
        }
    }

    /// What was handed out cannot be read. It stays unconfirmed and is handed out again, but no other message waits for it.
    pub(super) fn set_aside(&mut self, now: Timestamp, ticket: Ticket, effects: &mut RoleEffects) {
        let Ticket { producer, stream: id, sequence, .. } = ticket;
        if self.inbound(producer).is_some_and(|inbound| inbound.is_jobs) {
            // Another consumer may be able to read it.
            return self.take_back(now, ticket, effects);
        }
        if !self.in_hand.remove(&ticket) {
            return effects.reached("set aside what is not in hand");
        }
        let stream = self.streams.get_mut(&producer).filter(|stream| stream.id == id);
        if let Some(slot) = stream.and_then(|stream| stream.inbound.as_mut()?.in_hand(sequence)) {
            slot.stage = HandlingState::SetAside(now.after(self.config.rest(u32::MAX)));
        }
        self.hand_out(now, effects);
        self.owe(now, producer, effects);
    }

    /// Does what is due.
    pub(super) fn tick(&mut self, now: Timestamp, effects: &mut RoleEffects) {
        let long_ago =
            |inbound: &InboundChannel| inbound.has_pending() && self.config.expires_at(inbound.heard) <= now;
        for stream in self.streams.values_mut() {
            if stream.inbound.as_ref().is_some_and(long_ago) {
                effects.reached("a producer was silent for too long");
                stream.retire();
            }
        }
        self.hand_out(now, effects);
        if self.tell_at.take_if(|at| *at <= now).is_some() {
            let owed = |stream: &Stream| stream.inbound.as_ref().is_some_and(|inbound| inbound.owed);
            let owed = self.streams.iter().filter(|(_, stream)| owed(stream)).map(|(&producer, _)| producer);
            for producer in owed.collect::<Vec<_>>() {
                self.report(now, producer, false, effects);
            }
        }
    }

    /// When something is due: it may have been, where an input came before the timer.
    pub(super) fn deadline(&self, now: Timestamp) -> Option<Timestamp> {
        let inbound_channels = self.streams.values().filter_map(|stream| stream.inbound.as_ref());
        let due = |inbound: &InboundChannel| {
            let next = inbound.deadline(self.is_in_order(inbound))?;
            if self.config.is_silent(now, inbound.heard) {
                return Some(self.config.expires_at(inbound.heard));
            }
            (self.free() > 0).then_some(next)
        };
        inbound_channels.filter_map(due).chain(self.tell_at).min()
    }

    /// Whether messages are handed out one after the other. Jobs have no order.
    fn is_in_order(&self, inbound: &InboundChannel) -> bool {
        self.options.in_hand == 1 && !inbound.is_jobs
    }

    /// How many more messages the handler may have.
    fn free(&self) -> u32 {
        self.options.in_hand.saturating_sub(u32::try_from(self.in_hand.len()).unwrap_or(u32::MAX))
    }

    fn inbound(&self, producer: NodeId) -> Option<&InboundChannel> {
        self.streams.get(&producer)?.inbound.as_ref()
    }

    /// Hands out what may be handed out, of each producer in turn. What a producer has that is out of reach waits: somebody else may have done
    /// it meanwhile.
    fn hand_out(&mut self, now: Timestamp, effects: &mut RoleEffects) {
        while self.free() > 0 {
            let after = self.streams.range(self.served.next()..).map(|(&producer, _)| producer);
            let before = self.streams.range(..=self.served).map(|(&producer, _)| producer);
            let turns: Vec<NodeId> = after.chain(before).collect();
            let handed = turns.into_iter().find_map(|producer| {
                let in_order = self.inbound(producer).is_some_and(|inbound| self.is_in_order(inbound));
                let stream = self.streams.get_mut(&producer)?;
                let inbound =
                    stream.inbound.as_mut().filter(|inbound| !self.config.is_silent(now, inbound.heard))?;
                let slot = inbound.due(now, in_order)?;
                slot.stage = HandlingState::InHand;
                let (sequence, stream) = (slot.sequence, stream.id);
                let ticket = Ticket { consumer: self.id, producer, stream, sequence };
                Some((ticket, slot.attempts, slot.payload.clone()))
            });
            let Some((ticket, attempt, payload)) = handed else { return self.tell_free(now) };
            self.served = ticket.producer;
            self.in_hand.insert(ticket);
            effects.emit(Event::Hand { ticket, attempt, payload });
        }
    }

    /// Lets producers of jobs hear that the handler has nothing to do, if they do not know.
    fn tell_free(&mut self, now: Timestamp) {
        let inbound_channels = self.streams.values_mut().filter_map(|stream| stream.inbound.as_mut());
        for inbound in inbound_channels.filter(|inbound| inbound.is_jobs && inbound.told_free == 0) {
            inbound.owed = true;
            self.tell_at.get_or_insert(now.after(self.config.gather));
        }
    }

    /// Lets a producer hear of confirmations, soon.
    fn owe(&mut self, now: Timestamp, producer: NodeId, effects: &mut RoleEffects) {
        let stream = self.streams.get_mut(&producer);
        let Some(inbound) = stream.and_then(|stream| stream.inbound.as_mut()) else { return };
        inbound.owed = true;
        if inbound.is_pressing(self.options.ahead) {
            self.report(now, producer, false, effects);
        } else {
            self.tell_at.get_or_insert(now.after(self.config.gather));
        }
    }

    fn report(&mut self, now: Timestamp, producer: NodeId, missing: bool, effects: &mut RoleEffects) {
        let free = self.free();
        let stream = self.streams.get_mut(&producer);
        let Some(inbound) = stream.and_then(|stream| stream.inbound.as_mut()) else { return };
        effects.send(producer, inbound.report(now, self.options.ahead, free, missing));
    }
}
