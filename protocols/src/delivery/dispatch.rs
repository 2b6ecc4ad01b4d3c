//! Opens channels to consumers and assigns a producer's messages to them.

use crate::delivery::channel::{Channel, Ready, SentMessage};
use crate::delivery::config::Order;
use crate::delivery::message::{Event, Message};
use crate::delivery::numbers::{ChannelId, Sequence};
use crate::delivery::producer::Producer;
use crate::delivery::role_effects::RoleEffects;
use crate::types::{NodeId, Timestamp};

impl Producer {
    /// Opens channels and sends what may be sent.
    pub(super) fn go_on(&mut self, now: Timestamp, effects: &mut RoleEffects) {
        while let Some((node, ready)) = self.next_consumer() {
            let id = ChannelId(self.rng.next_u64());
            self.channels.insert(node, Channel::new(now, id, ready, self.config.retry));
        }
        self.waiting.wake(now);
        let mut after = Sequence::ZERO;
        while let Some(sequence) = self.waiting.after(after).filter(|&next| self.is_written(next)) {
            match self.choose(sequence) {
                Some(node) => self.assign(now, node, sequence, effects),
                // It waits for somebody who has not had it. Those behind it need not.
                None if self.waiting.avoided(sequence).is_some() => {}
                None => break,
            }
            after = sequence;
        }
        self.even_out(effects);
        let lacks_consumers = match self.options.order {
            Order::Sequential => self.channels.is_empty(),
            Order::Jobs => true,
        };
        // What the disk has yet to take would not go to anybody.
        let next = self.waiting.after(Sequence::ZERO).filter(|&next| self.is_written(next));
        if (next.is_none() && !self.waiting.has_resting()) || !lacks_consumers {
            (self.offer_at, self.offer_pause) = (None, self.config.retry);
        } else {
            self.offer_at.get_or_insert(now.after(self.offer_pause));
        }
        self.tell_room(effects);
    }

    /// The consumer that is to have a message: one that would begin it at once, if there is any, and not who has given it back.
    fn choose(&self, sequence: Sequence) -> Option<NodeId> {
        let bytes = self.backlog.payload(sequence).len();
        let others =
            |avoided: &NodeId| self.channels.iter().any(|(node, channel)| node != avoided && channel.linked);
        let avoided = self.waiting.avoided(sequence).filter(others);
        let able =
            self.channels.iter().filter(|(node, channel)| Some(**node) != avoided && channel.has_room(bytes));
        let rested = |channel: &Channel| (channel.free == 0, channel.load(), channel.turn);
        able.min_by_key(|(_, channel)| rested(channel)).map(|(&node, _)| node)
    }

    fn assign(&mut self, now: Timestamp, node: NodeId, sequence: Sequence, effects: &mut RoleEffects) {
        let Some(channel) = self.channels.get_mut(&node) else { return };
        self.waiting.remove(sequence);
        self.turns += 1;
        channel.turn = self.turns;
        let bytes = self.backlog.payload(sequence).len();
        let sent = channel.assign(now, sequence, bytes, self.config.retry);
        if let Some(message) = self.deliver(node, sent) {
            effects.send(node, message);
        }
    }

    /// Asks for jobs that wait for a busy handler, as many as others would begin at once.
    fn even_out(&mut self, effects: &mut RoleEffects) {
        if self.options.order == Order::Sequential {
            return;
        }
        let busy = self.channels.values().filter(|channel| channel.waiting > 0);
        let Some(largest) = busy.map(Channel::largest).max() else { return };
        let idle = self.channels.values().filter(|channel| channel.has_room(largest));
        let free = idle.fold(0_u32, |sum, channel| sum.saturating_add(channel.free));
        // What is on its way back takes their place.
        let mut free = self.channels.values().fold(free, |free, channel| free.saturating_sub(channel.called));
        for (&node, channel) in self.channels.iter_mut().filter(|(_, channel)| channel.linked) {
            let wanted = free.min(channel.waiting);
            if wanted > 0 {
                // Its answer says how many wait still.
                (channel.waiting, channel.called) = (0, wanted);
                free -= wanted;
                effects.send(node, channel.probe(self.stream, self.options.order, wanted));
            }
        }
    }

    /// A message in its place of a channel.
    fn deliver(&self, node: NodeId, sent: SentMessage) -> Option<Message> {
        let channel = self.channels.get(&node)?;
        let SentMessage { position, sequence, .. } = sent;
        Some(Message::Deliver {
            stream: self.stream,
            consumer: channel.consumer,
            channel: channel.id,
            position,
            sequence,
            payload: self.backlog.payload(sequence).clone(),
            attempts: self.waiting.attempts(sequence),
            stays: self.waiting.was_returned(sequence),
            settled: channel.settled_jobs(self.options.order),
        })
    }

    /// Takes the next consumer that is to have a channel.
    fn next_consumer(&mut self) -> Option<(NodeId, Ready)> {
        let wanted = match self.options.order {
            Order::Sequential => self.channels.is_empty(),
            Order::Jobs => true,
        };
        (wanted && !self.ready.is_empty()).then(|| self.ready.remove(0))
    }

    /// Gives a channel up: what is unconfirmed on it waits again.
    pub(super) fn abandon(&mut self, node: NodeId, effects: &mut RoleEffects) {
        let Some(channel) = self.channels.remove(&node) else { return };
        let load = channel.load() as u64;
        channel.into_unconfirmed().for_each(|sequence| self.waiting.add(sequence));
        if load > 0 {
            effects.emit(Event::Reassigned(load));
        }
    }

    /// Sends what a consumer misses.
    pub(super) fn send_again(&self, node: NodeId, effects: &mut RoleEffects) {
        let missing = self.channels.get(&node).into_iter().flat_map(Channel::missing);
        let again: Vec<_> = missing.filter_map(|sent| self.deliver(node, sent)).collect();
        if !again.is_empty() {
            effects.emit(Event::Resent(again.len() as u64));
        }
        for message in again {
            effects.send(node, message);
        }
    }
}
