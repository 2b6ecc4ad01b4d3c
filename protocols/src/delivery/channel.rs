//! The producer's end of a channel: the unconfirmed messages sent over it, and its window.

use std::collections::VecDeque;
use std::time::Duration;

use crate::delivery::config::Order;
use crate::delivery::message::Message;
use crate::delivery::numbers::{ChannelId, ConsumerId, Position, Sequence, StreamId};
use crate::types::Timestamp;

/// A consumer that takes messages, and how many at a time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ready {
    pub(super) consumer: ConsumerId,
    pub(super) messages: u32,
    pub(super) bytes: u32,
    pub(super) free: u32,
}

/// What a consumer says of its channel.
#[derive(Clone, Debug)]
pub(super) struct ConsumerReport {
    pub(super) received: Position,
    pub(super) confirmed: Position,
    pub(super) beyond: Vec<(u64, u64)>,
    pub(super) upto: Position,
    pub(super) missing: bool,
    pub(super) back: Vec<(u64, u32)>,
    pub(super) waiting: u32,
    pub(super) free: u32,
}

/// What a report has told for the first time.
#[derive(Debug, Default)]
pub(super) struct ReportDelta {
    /// What is confirmed.
    pub(super) done: Vec<SentMessage>,
    /// What is given back, and how often handlers have had it in vain.
    pub(super) back: Vec<(SentMessage, u32)>,
}

/// A message that was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentMessage {
    pub(super) position: Position,
    pub(super) sequence: Sequence,
    pub(super) bytes: usize,
}

/// One way to one consumer.
#[derive(Clone, Debug)]
pub(super) struct Channel {
    pub(super) id: ChannelId,
    pub(super) consumer: ConsumerId,
    /// Whether there is a link to the consumer's node.
    pub(super) linked: bool,
    /// When something was sent over it last, as a count: what has rested longest comes first.
    pub(super) turn: u64,
    /// How many messages its consumer would begin at once, as far as is known.
    pub(super) free: u32,
    /// How many wait there for the handler.
    pub(super) waiting: u32,
    /// How many of them were asked for, until it says more.
    pub(super) called: u32,
    next: Position,
    sent: VecDeque<SentMessage>,
    bytes: usize,
    received: Position,
    /// Up to where the consumer has let go of what came.
    confirmed: Position,
    upto: Position,
    bytes_max: usize,
    heard: Timestamp,
    /// When to ask for news next, and how long after that.
    probe_at: Option<Timestamp>,
    pause: Duration,
}

/// What is to be done about a consumer's silence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Silence {
    /// Nothing yet.
    Short,
    /// Ask.
    Long,
    /// Give it up.
    TooLong,
}

/// Further than this nobody lets a channel run: who says so lies.
const AHEAD_MAX: u64 = 1 << 16;

impl Channel {
    pub(super) fn new(now: Timestamp, id: ChannelId, ready: Ready, retry: Duration) -> Self {
        Self {
            id,
            consumer: ready.consumer,
            linked: true,
            turn: 0,
            free: ready.free,
            waiting: 0,
            called: 0,
            next: Position(1),
            sent: VecDeque::new(),
            bytes: 0,
            received: Position(0),
            confirmed: Position(0),
            upto: Position(u64::from(ready.messages).min(AHEAD_MAX)),
            bytes_max: ready.bytes as usize,
            heard: now,
            probe_at: None,
            pause: retry,
        }
    }

    /// Whether a message of so many bytes may be sent. One message may, whatever its size.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.linked
            && self.next <= self.upto
            && (self.sent.is_empty() || self.bytes + bytes <= self.bytes_max)
    }

    /// Gives a message its place.
    pub(super) fn assign(
        &mut self,
        now: Timestamp,
        sequence: Sequence,
        bytes: usize,
        retry: Duration,
    ) -> SentMessage {
        let position = self.next;
        self.next = position.next();
        if self.sent.is_empty() {
            // The consumer had nothing to say before.
            self.heard = now;
            (self.probe_at, self.pause) = (Some(now.after(retry)), retry);
        }
        let sent = SentMessage { position, sequence, bytes };
        self.sent.push_back(sent);
        self.bytes += bytes;
        self.free = self.free.saturating_sub(1);
        sent
    }

    /// Takes a consumer's word into account. `None` when it speaks of what was never sent.
    pub(super) fn hear(
        &mut self,
        now: Timestamp,
        report: &ConsumerReport,
        retry: Duration,
    ) -> Option<ReportDelta> {
        let ConsumerReport { received, confirmed, beyond, upto, back, .. } = report;
        let last = self.next.previous();
        let ascending = beyond.windows(2).all(|two| two[0].1 < two[1].0);
        let inside =
            beyond.iter().all(|&(first, end)| confirmed.0 < first && first <= end && end <= received.0);
        let is_in_order = back.windows(2).all(|two| two[0].0 < two[1].0);
        if *received > last || confirmed > received || !ascending || !inside || !is_in_order {
            return None;
        }
        self.heard = now;
        self.received = self.received.max(*received);
        self.confirmed = self.confirmed.max(*confirmed);
        self.upto = self.upto.max(Position(upto.0.min(confirmed.0.saturating_add(AHEAD_MAX))));
        let is_confirmed = |position: Position| {
            let run = beyond.partition_point(|&(_, end)| end < position.0);
            position <= *confirmed || beyond.get(run).is_some_and(|&(first, _)| first <= position.0)
        };
        let mut heard = ReportDelta::default();
        for sent in std::mem::take(&mut self.sent) {
            if is_confirmed(sent.position) {
                heard.done.push(sent);
            } else if let Ok(place) = back.binary_search_by_key(&sent.position.0, |&(place, _)| place) {
                heard.back.push((sent, back[place].1));
            } else {
                self.sent.push_back(sent);
                continue;
            }
            self.bytes -= sent.bytes;
        }
        if self.sent.is_empty() && !self.is_held_up() {
            self.probe_at = None;
        } else if !heard.done.is_empty() || !heard.back.is_empty() {
            // Not later than it was to be: the consumer has to hear from time to time that this producer lives.
            let soon = now.after(retry);
            self.probe_at = Some(self.probe_at.map_or(soon, |at| at.min(soon)));
            self.pause = retry;
        }
        // What is on its way takes some of the room that the consumer had.
        let coming = u32::try_from(self.missing().count()).unwrap_or(u32::MAX);
        (self.free, self.waiting, self.called) = (report.free.saturating_sub(coming), report.waiting, 0);
        Some(heard)
    }

    /// Asks where it stands, and for so many of the jobs that wait there.
    pub(super) fn probe(&self, stream: StreamId, order: Order, free: u32) -> Message {
        let settled = self.settled_jobs(order);
        Message::Probe { stream, consumer: self.consumer, channel: self.id, free, settled }
    }

    /// The bytes of the largest message on it.
    pub(super) fn largest(&self) -> usize {
        self.sent.iter().map(|sent| sent.bytes).max().unwrap_or_default()
    }

    /// Of jobs, up to where it is known what has become of them.
    pub(super) fn settled_jobs(&self, order: Order) -> Option<Position> {
        (order == Order::Jobs).then(|| self.settled())
    }

    /// Whether nothing more may be sent before the consumer knows that jobs have come back which it keeps the places of.
    pub(super) fn is_held_up(&self) -> bool {
        self.next > self.upto && self.settled() > self.confirmed
    }

    /// Everything up to here is known to be confirmed or given back.
    fn settled(&self) -> Position {
        self.sent.front().map_or(self.next, |sent| sent.position).previous()
    }

    /// What was sent and had not come when the consumer spoke last.
    pub(super) fn missing(&self) -> impl Iterator<Item = SentMessage> {
        let first = self.sent.partition_point(|sent| sent.position <= self.received);
        self.sent.range(first..).copied()
    }

    /// What a consumer's silence calls for by now.
    pub(super) fn silence(&mut self, now: Timestamp, patience: Duration) -> Silence {
        if self.sent.is_empty() && !self.is_held_up() {
            return Silence::Short;
        }
        if now.since(self.heard) >= patience {
            return Silence::TooLong;
        }
        let Some(_due) = self.probe_at.take_if(|at| *at <= now) else { return Silence::Short };
        self.pause = (self.pause * 2).min(patience / 4);
        self.probe_at = Some(now.after(self.pause));
        Silence::Long
    }

    /// When to look at its silence again.
    pub(super) fn deadline(&self, patience: Duration) -> Option<Timestamp> {
        self.probe_at.map(|at| at.min(self.heard.after(patience)))
    }

    /// How much is unconfirmed.
    pub(super) fn load(&self) -> usize {
        self.sent.len()
    }

    /// What is unconfirmed, of a channel that is given up.
    pub(super) fn into_unconfirmed(self) -> impl Iterator<Item = Sequence> {
        self.sent.into_iter().map(|sent| sent.sequence)
    }
}
