//! The producing role: it numbers messages, gives them to consumers, and knows what is confirmed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use crate::delivery::backlog::Backlog;
use crate::delivery::channel::{Channel, ConsumerReport, Ready, ReportDelta, Silence};
use crate::delivery::config::{Config, ProducerOptions};
use crate::delivery::confirmation_waiters::ConfirmationWaiters;
use crate::delivery::message::{Event, Message, Refusal, Reply};
use crate::delivery::numbers::{ChannelId, ConsumerId, Sequence, StreamId};
use crate::delivery::recovered_stream::RecoveredStream;
use crate::delivery::role_effects::{RoleEffect, RoleEffects};
use crate::delivery::unassigned::Unassigned;
use crate::prng::Prng;
use crate::types::{NodeId, Timestamp, Token};

/// One node's producer of a queue.
#[derive(Clone, Debug)]
pub(super) struct Producer {
    pub(super) config: Config,
    pub(super) options: ProducerOptions,
    pub(super) stream: StreamId,
    pub(super) rng: Prng,
    /// What was accepted and is not confirmed.
    pub(super) backlog: Backlog,
    /// The last message that is on the disk, with all before it. Those behind it are not delivered yet, and take no place on a channel: who
    /// is on the disk must not wait for them. There is no last one if none is to be there.
    on_disk: Sequence,
    /// What of it is on no channel.
    pub(super) waiting: Unassigned,
    /// Who would take messages and has no channel, whoever has waited longest first.
    pub(super) ready: Vec<(NodeId, Ready)>,
    pub(super) channels: BTreeMap<NodeId, Channel>,
    pub(super) turns: u64,
    pub(super) offer_at: Option<Timestamp>,
    /// How long after that the next one comes.
    pub(super) offer_pause: Duration,
    /// Whether it only delivers what the disk holds: it has no user yet.
    pub(super) is_alone: bool,
    /// For how much its user believes that there is room.
    pub(super) room: (usize, usize),
    pub(super) awaited: ConfirmationWaiters,
    /// Up to where the log was forgotten, and when what is confirmed beyond is to be written down.
    pub(super) forgotten: Sequence,
    pub(super) settle_at: Option<Timestamp>,
}

impl Producer {
    /// A producer with what it finds on its disk. One that is durable and finds nothing says first who it is.
    pub(super) fn new(
        config: Config,
        options: ProducerOptions,
        seed: u64,
        kept: Option<RecoveredStream>,
        effects: &mut RoleEffects,
    ) -> Self {
        let mut rng = Prng::new(seed);
        let fresh = StreamId(rng.next_u64());
        let kept = kept.unwrap_or_default();
        let (known, forgotten) = (kept.stream, kept.upto);
        let backlog = Backlog::new(kept);
        let on_disk = match (options.durable, known) {
            (false, _) => Sequence(u64::MAX),
            // Nothing of a stream is delivered before the disk knows its name.
            (true, None) => Sequence::ZERO,
            (true, Some(_)) => backlog.last(),
        };
        let mut producer = Self {
            config,
            options,
            stream: known.unwrap_or(fresh),
            rng,
            on_disk,
            waiting: backlog.sequences().collect(),
            forgotten,
            backlog,
            ready: Vec::new(),
            channels: BTreeMap::new(),
            turns: 0,
            offer_at: None,
            offer_pause: config.retry,
            is_alone: false,
            room: (0, 0),
            awaited: ConfirmationWaiters::default(),
            settle_at: None,
        };
        if options.durable && known.is_none() {
            let name = producer.backlog.settled(producer.stream, config.store);
            effects.0.push(RoleEffect::Keep(name, Some(producer.backlog.last())));
        }
        producer.room = producer.backlog.room(&options);
        producer
    }

    /// Messages up to this one are on the disk.
    pub(super) fn note_written(&mut self, now: Timestamp, upto: Sequence, effects: &mut RoleEffects) {
        self.on_disk = self.on_disk.max(upto);
        self.go_on(now, effects);
    }

    /// Whether a message may be delivered.
    pub(super) fn is_written(&self, sequence: Sequence) -> bool {
        sequence <= self.on_disk
    }

    /// How many messages are accepted and not confirmed.
    pub(super) fn unconfirmed(&self) -> usize {
        self.backlog.len()
    }

    /// The answer to who asked for it.
    pub(super) fn welcome(&self) -> Reply {
        let (messages, bytes) = self.room;
        let unconfirmed = self.backlog.len();
        Reply::Producing { stream: self.stream, unconfirmed, messages, bytes }
    }

    /// It has no user yet, who would want to know of room.
    pub(super) fn stand_alone(&mut self) -> Reply {
        (self.is_alone, self.room) = (true, (0, 0));
        self.welcome()
    }

    /// Somebody sends to a queue that stood alone, perhaps with other options than before.
    pub(super) fn adopt(
        &mut self,
        now: Timestamp,
        options: ProducerOptions,
        effects: &mut RoleEffects,
    ) -> Reply {
        if !self.is_alone {
            return Reply::Refused(Refusal::Taken);
        }
        if !options.durable {
            return Reply::Refused(Refusal::Durable);
        }
        if options.order != self.options.order {
            let channels: Vec<_> = self.channels.iter().map(|(&node, channel)| (node, channel.id)).collect();
            channels.into_iter().for_each(|(node, channel)| self.close(node, channel, effects));
            // In order nothing rests while others go.
            self.waiting = self.backlog.sequences().collect();
        }
        (self.is_alone, self.options) = (false, options);
        self.room = self.backlog.room(&options);
        self.go_on(now, effects);
        // Of what is unconfirmed was told when it began.
        let ((messages, bytes), unconfirmed) = (self.room, 0);
        Reply::Producing { stream: self.stream, unconfirmed, messages, bytes }
    }

    /// Accepts a message, or says why not.
    pub(super) fn accept(
        &mut self,
        now: Timestamp,
        token: Token,
        payload: Bytes,
        has_space: bool,
        effects: &mut RoleEffects,
    ) {
        let bytes = payload.len();
        let refusal = if bytes > self.options.bytes_max {
            Some(Refusal::TooLarge)
        } else if self.options.durable && !has_space {
            Some(Refusal::NoSpace)
        } else {
            (self.room.0 == 0 || self.room.1 < bytes).then_some(Refusal::Full)
        };
        if refusal == Some(Refusal::NoSpace) {
            // Its user took room for it, and may have gone: nobody else would give it back.
            effects.emit(Event::Room { messages: 1, bytes });
        }
        if let Some(refusal) = refusal {
            return effects.reply(token, Reply::Refused(refusal));
        }
        let sequence = self.backlog.push(payload);
        self.room = (self.room.0 - 1, self.room.1 - bytes);
        if self.options.durable {
            effects.0.push(RoleEffect::Keep(self.backlog.accepted(sequence), Some(sequence)));
        }
        self.waiting.add(sequence);
        effects.reply(token, Reply::Accepted(sequence));
        effects.emit(Event::Accepted);
        self.go_on(now, effects);
    }

    /// Answers once a message is confirmed.
    pub(super) fn await_confirmation(
        &mut self,
        token: Token,
        sequence: Sequence,
        asker: u64,
        effects: &mut RoleEffects,
    ) {
        if !self.backlog.has_given(sequence) {
            effects.reply(token, Reply::Refused(Refusal::Unknown));
        } else if !self.backlog.contains(sequence) {
            effects.reply(token, Reply::Done);
        } else if self.awaited.is_full() {
            effects.reply(token, Reply::Refused(Refusal::Crowded));
        } else if let Some(earlier) = self.awaited.insert(sequence, asker, token) {
            effects.reply(earlier, Reply::Refused(Refusal::Unknown));
        }
    }

    /// Who waited for a confirmation does so no more.
    pub(super) fn forgo(&mut self, sequence: Sequence, asker: u64, effects: &mut RoleEffects) {
        if let Some(token) = self.awaited.remove(sequence, asker) {
            effects.reply(token, Reply::Refused(Refusal::Unknown));
        }
    }

    /// A node can be reached: whoever consumes there may say so.
    pub(super) fn offer(&self, peer: NodeId, effects: &mut RoleEffects) {
        effects.send(peer, Message::Offer);
    }

    /// A node cannot be reached. What it has is waited for.
    pub(super) fn lose(&mut self, now: Timestamp, peer: NodeId, effects: &mut RoleEffects) {
        self.ready.retain(|(node, _)| *node != peer);
        if let Some(channel) = self.channels.get_mut(&peer) {
            channel.linked = false;
            if channel.load() == 0 {
                self.abandon(peer, effects);
            }
        }
        self.go_on(now, effects);
    }

    /// A consumer takes messages.
    pub(super) fn welcome_consumer(
        &mut self,
        now: Timestamp,
        from: NodeId,
        ready: Ready,
        effects: &mut RoleEffects,
    ) {
        if let Some(channel) = self.channels.get_mut(&from) {
            if channel.consumer == ready.consumer {
                channel.linked = true;
                effects.send(from, channel.probe(self.stream, self.options.order, 0));
                return self.go_on(now, effects);
            }
            effects.reached("another consumer on the same node");
            self.abandon(from, effects);
        }
        match self.ready.iter_mut().find(|(node, _)| *node == from) {
            Some((_, known)) => *known = ready,
            None => self.ready.push((from, ready)),
        }
        self.go_on(now, effects);
    }

    /// A consumer says where its channel stands.
    pub(super) fn hear(
        &mut self,
        now: Timestamp,
        from: NodeId,
        id: ChannelId,
        report: &ConsumerReport,
        effects: &mut RoleEffects,
    ) {
        let Some(channel) = self.channels.get_mut(&from).filter(|channel| channel.id == id) else {
            return effects.send(from, Message::Closed { channel: id });
        };
        let Some(ReportDelta { done, back }) = channel.hear(now, report, self.config.retry) else {
            return effects.reached("a consumer speaks of what was never sent");
        };
        channel.linked = true;
        if !back.is_empty() && channel.is_held_up() {
            effects.reached("a consumer is told that its jobs have come back");
            effects.send(from, channel.probe(self.stream, self.options.order, 0));
        }
        let count = done.len() as u64;
        for sent in done {
            self.settle(sent.sequence, effects);
        }
        if !back.is_empty() {
            effects.reached("a consumer gives jobs back");
            effects.emit(Event::Reassigned(back.len() as u64));
        }
        for (sent, attempts) in back {
            self.waiting.give_back(now, from, sent.sequence, attempts, &self.config);
        }
        if count > 0 {
            effects.emit(Event::Confirmed(count));
            if self.options.durable {
                self.settle_at.get_or_insert(now.after(self.config.gather));
            }
        }
        if report.missing {
            self.send_again(from, effects);
        }
        self.go_on(now, effects);
    }

    /// A consumer does not serve a channel.
    pub(super) fn part(&mut self, now: Timestamp, from: NodeId, id: ChannelId, effects: &mut RoleEffects) {
        if self.channels.get(&from).is_some_and(|channel| channel.id == id) {
            effects.reached("a consumer does not know its channel");
            self.abandon(from, effects);
            self.go_on(now, effects);
        }
    }

    /// A consumer has gone.
    pub(super) fn dismiss(
        &mut self,
        now: Timestamp,
        from: NodeId,
        consumer: ConsumerId,
        effects: &mut RoleEffects,
    ) {
        self.ready.retain(|(node, ready)| *node != from || ready.consumer != consumer);
        if self.channels.get(&from).is_some_and(|channel| channel.consumer == consumer) {
            self.abandon(from, effects);
        }
        self.go_on(now, effects);
    }

    /// Does what is due.
    pub(super) fn tick(&mut self, now: Timestamp, reachable: &BTreeSet<NodeId>, effects: &mut RoleEffects) {
        if self.settle_at.take_if(|at| *at <= now).is_some() {
            self.write_settled(effects);
        }
        let patience = self.config.patience;
        let mut silent = Vec::new();
        for (&node, channel) in &mut self.channels {
            match channel.silence(now, patience) {
                Silence::Short => {}
                Silence::Long => effects.send(node, channel.probe(self.stream, self.options.order, 0)),
                Silence::TooLong => silent.push((node, channel.id)),
            }
        }
        for (node, channel) in silent {
            effects.reached("a consumer was silent for too long");
            // It may hear, and only not be heard: what waits there is for others.
            self.close(node, channel, effects);
        }
        if self.offer_at.take_if(|at| *at <= now).is_some() {
            // Whoever begins to receive says so: this is for what was lost.
            self.offer_pause = (2 * self.offer_pause).min(patience);
            for &peer in reachable.iter().filter(|peer| !self.channels.contains_key(peer)) {
                self.offer(peer, effects);
            }
        }
        self.go_on(now, effects);
    }

    /// When something is due.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        let channels = self.channels.values().filter_map(|channel| channel.deadline(self.config.patience));
        channels.chain(self.settle_at).chain(self.offer_at).chain(self.waiting.deadline()).min()
    }

    /// Gives a channel up and says so.
    fn close(&mut self, node: NodeId, channel: ChannelId, effects: &mut RoleEffects) {
        effects.send(node, Message::Closed { channel });
        self.abandon(node, effects);
    }

    fn settle(&mut self, sequence: Sequence, effects: &mut RoleEffects) {
        self.backlog.settle(sequence);
        self.waiting.forget(sequence);
        for token in self.awaited.take(sequence) {
            effects.reply(token, Reply::Done);
        }
    }

    fn write_settled(&mut self, effects: &mut RoleEffects) {
        effects.0.push(RoleEffect::Keep(self.backlog.settled(self.stream, self.config.store), None));
        let upto = self.backlog.upto();
        if upto > self.forgotten {
            self.forgotten = upto;
            effects.0.push(RoleEffect::Forget(self.backlog.place(upto)));
        }
    }

    /// Tells its user of room that there is more of.
    pub(super) fn tell_room(&mut self, effects: &mut RoleEffects) {
        if self.is_alone {
            return;
        }
        let real = self.backlog.room(&self.options);
        let more = (real.0.saturating_sub(self.room.0), real.1.saturating_sub(self.room.1));
        if more != (0, 0) {
            self.room = (self.room.0 + more.0, self.room.1 + more.1);
            effects.emit(Event::Room { messages: more.0, bytes: more.1 });
        }
    }
}
