//! Dispatches the inputs of reliable delivery.

use crate::delivery::channel::{ConsumerReport, Ready};
use crate::delivery::config::{Config, ProducerOptions};
use crate::delivery::consumer::{Consumer, Delivered};
use crate::delivery::message::{Command, Event, Message, Refusal, Reply};
use crate::delivery::numbers::{ChannelId, ConsumerId};
use crate::delivery::producer::Producer;
use crate::delivery::record::Record;
use crate::delivery::role_effects::RoleEffects;
use crate::delivery::state::Delivery;
use crate::protocol::{Input, Outbox, Protocol, Recovered};
use crate::types::{NodeId, Timestamp, Token};

impl Protocol for Delivery {
    const NAME: &'static str = "delivery";

    type Config = Config;
    type Message = Message;
    type Command = Command;
    type Reply = Reply;
    type Event = Event;
    type Record = Record;

    fn restore(config: Config, seed: u64, recovered: Recovered<Record>) -> Self {
        Self::recover(config, seed, recovered)
    }

    /// Its records name the log, and behind those of another one it begins a new stream.
    fn outlives_damage(_config: &Config) -> bool {
        true
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        self.now = now;
        let mut effects = RoleEffects::default();
        match input {
            Input::Message { from, message, .. } => self.hear(from, message, &mut effects),
            Input::Command { token, command } => self.on_command(token, command, &mut effects),
            Input::Timeout => self.tick(&mut effects),
            Input::Persisted(id) => {
                if let (Some(upto), Some(producer)) = (self.note_durable(id), &mut self.producer) {
                    producer.note_written(now, upto, &mut effects);
                }
            }
            Input::WriteFailed => {
                self.has_failed = true;
                // What it is handed would never be told: others are to have it.
                if let Some(consumer) = self.consumer.take() {
                    consumer.leave(&self.reachable, &mut effects);
                }
            }
            Input::Space { available } => self.has_space = available,
            Input::Reachable { peer, .. } => {
                self.reachable.insert(peer);
                if let Some(producer) = &self.producer {
                    producer.offer(peer, &mut effects);
                }
            }
            Input::Unreachable { peer } => {
                self.reachable.remove(&peer);
                if let Some(producer) = &mut self.producer {
                    producer.lose(now, peer, &mut effects);
                }
            }
            // It applies nothing and watches by itself.
            _ => {}
        }
        self.carry_out(effects, out);
        while let Some(message) = self.local.pop_front() {
            let mut effects = RoleEffects::default();
            self.hear(self.config.id, message, &mut effects);
            self.carry_out(effects, out);
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        let producer = self.producer.as_ref().and_then(Producer::deadline);
        let consumer = self.consumer.as_ref().and_then(|consumer| consumer.deadline(self.now));
        producer.into_iter().chain(consumer).min()
    }

    fn payload_bytes(command: &Command) -> usize {
        if let Command::Send(payload) = command { payload.len() } else { 0 }
    }
}

impl Delivery {
    fn hear(&mut self, from: NodeId, message: Message, effects: &mut RoleEffects) {
        let now = self.now;
        match message {
            Message::Offer => {
                if let Some(consumer) = &self.consumer {
                    consumer.announce_ready(from, effects);
                }
            }
            Message::Deliver {
                stream,
                consumer,
                channel,
                position,
                sequence,
                payload,
                attempts,
                stays,
                settled,
            } => {
                let delivered =
                    Delivered { stream, channel, position, sequence, payload, attempts, stays, settled };
                if let Some(consumer) = self.consumer_of(from, consumer, channel, effects) {
                    consumer.take(now, from, delivered, effects);
                }
            }
            Message::Probe { stream, consumer, channel, free, settled } => {
                if let Some(consumer) = self.consumer_of(from, consumer, channel, effects) {
                    consumer.answer(now, from, (stream, channel), (free, settled), effects);
                }
            }
            Message::Closed { channel } => {
                if let Some(consumer) = &mut self.consumer {
                    consumer.closed(from, channel, effects);
                }
            }
            Message::Ready { .. } | Message::State { .. } | Message::Gone { .. } | Message::Leave { .. } => {
                if let Some(producer) = &mut self.producer {
                    listen(now, producer, from, message, effects);
                }
            }
        }
    }

    /// The consumer for whom a message is; who sent it to another one is told that that one has gone.
    fn consumer_of(
        &mut self,
        from: NodeId,
        wanted: ConsumerId,
        channel: ChannelId,
        effects: &mut RoleEffects,
    ) -> Option<&mut Consumer> {
        let present = self.consumer.as_mut();
        if present.as_ref().is_none_or(|consumer| consumer.id != wanted) {
            effects.reached("a message for a consumer that has gone");
            effects.send(from, Message::Gone { channel });
            if let Some(consumer) = present {
                consumer.announce_ready(from, effects);
            }
            return None;
        }
        present
    }

    fn on_command(&mut self, token: Token, command: Command, effects: &mut RoleEffects) {
        let now = self.now;
        let reply = match command {
            Command::Produce(_) | Command::Resume(_) | Command::Send(_) | Command::Consume(_)
                if self.has_failed =>
            {
                Reply::Refused(Refusal::Failed)
            }
            Command::Produce(options) => self.produce(options, effects),
            Command::Resume(options) => self.resume(options, effects),
            Command::Send(payload) => match &mut self.producer {
                Some(producer) => return producer.accept(now, token, payload, self.has_space, effects),
                None => Reply::Refused(Refusal::Idle),
            },
            Command::Await { sequence, asker } => match &mut self.producer {
                Some(producer) => return producer.await_confirmation(token, sequence, asker, effects),
                None => Reply::Refused(Refusal::Idle),
            },
            Command::Forgo { sequence, asker } => {
                if let Some(producer) = &mut self.producer {
                    producer.forgo(sequence, asker, effects);
                }
                Reply::Done
            }
            Command::Consume(_) if self.consumer.is_some() => Reply::Refused(Refusal::Taken),
            Command::Consume(options) => {
                let id = ConsumerId(self.rng.next_u64());
                let consumer = self.consumer.insert(Consumer::new(self.config, options, id));
                for &peer in &self.reachable {
                    consumer.announce_ready(peer, effects);
                }
                Reply::Consuming(id)
            }
            Command::Retire => {
                if let Some(consumer) = self.consumer.take() {
                    consumer.leave(&self.reachable, effects);
                }
                Reply::Done
            }
            Command::Confirm(ticket) => self.with_consumer(|consumer| consumer.confirm(now, ticket, effects)),
            Command::Return(ticket) => {
                self.with_consumer(|consumer| consumer.take_back(now, ticket, effects))
            }
            Command::SetAside(ticket) => {
                self.with_consumer(|consumer| consumer.set_aside(now, ticket, effects))
            }
        };
        effects.reply(token, reply);
    }

    fn produce(&mut self, options: ProducerOptions, effects: &mut RoleEffects) -> Reply {
        if let Some(producer) = &mut self.producer {
            return producer.adopt(self.now, options, effects);
        }
        if self.kept.is_some() && !options.durable {
            return Reply::Refused(Refusal::Durable);
        }
        let seed = self.rng.next_u64();
        let mut producer = Producer::new(self.config, options, seed, self.kept.take(), effects);
        for &peer in &self.reachable {
            producer.offer(peer, effects);
        }
        // Offers can be lost: what was on the disk has them repeated.
        producer.go_on(self.now, effects);
        self.producer.insert(producer).welcome()
    }

    /// Delivers what the disk holds, if it holds anything of this queue and nobody sends to it.
    fn resume(&mut self, options: ProducerOptions, effects: &mut RoleEffects) -> Reply {
        if self.kept.is_none() {
            return Reply::Refused(Refusal::Idle);
        }
        self.produce(options, effects);
        match &mut self.producer {
            Some(producer) => producer.stand_alone(),
            None => Reply::Refused(Refusal::Durable),
        }
    }

    fn with_consumer(&mut self, deed: impl FnOnce(&mut Consumer)) -> Reply {
        match &mut self.consumer {
            Some(consumer) => {
                deed(consumer);
                Reply::Done
            }
            None => Reply::Refused(Refusal::Idle),
        }
    }

    fn tick(&mut self, effects: &mut RoleEffects) {
        if let Some(producer) = &mut self.producer {
            producer.tick(self.now, &self.reachable, effects);
        }
        if let Some(consumer) = &mut self.consumer {
            consumer.tick(self.now, effects);
        }
    }
}

/// Lets a producer hear what a consumer says.
fn listen(
    now: Timestamp,
    producer: &mut Producer,
    from: NodeId,
    message: Message,
    effects: &mut RoleEffects,
) {
    match message {
        Message::Ready { consumer, messages, bytes, free } => {
            producer.welcome_consumer(now, from, Ready { consumer, messages, bytes, free }, effects);
        }
        Message::State { channel, received, confirmed, beyond, upto, missing, back, waiting, free } => {
            let report = ConsumerReport { received, confirmed, beyond, upto, missing, back, waiting, free };
            producer.hear(now, from, channel, &report, effects);
        }
        Message::Gone { channel } => producer.part(now, from, channel, effects),
        Message::Leave { consumer } => producer.dismiss(now, from, consumer, effects),
        // What producers say is not for them.
        Message::Offer | Message::Deliver { .. } | Message::Probe { .. } | Message::Closed { .. } => {}
    }
}
