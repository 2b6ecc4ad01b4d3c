//! Messages that entities of a shard have sent and that are not answered yet, and those that are sent later: a part of the shard's log.

mod reminders;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::LogTime;
use synod_telemetry::TraceContext;

use crate::persistence::map_chunk::MapKey;
use crate::persistence::shared_map::{SharedMap, SharedSet};

/// A message on its way from one entity to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxMessage {
    /// The entity to which it goes, as `kind/id`.
    pub(crate) to: String,
    /// Which message it is.
    pub(crate) message: u32,
    /// The message, encoded.
    pub(crate) body: Bytes,
}

/// The messages of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The number of the last message that was sent.
    last: u64,
    sent: BTreeMap<u64, OutboxMessage>,
    /// By entity and name.
    reminders: SharedMap<(String, String), (LogTime, OutboxMessage)>,
    /// When each of them is due.
    due: SharedSet<(LogTime, String, String)>,
    #[serde(skip)]
    notes: ReminderNotes,
    /// The size of the messages in `sent`.
    #[serde(skip)]
    bytes: usize,
    /// The sampled spans from which messages in `sent` come. Only the owner reads them, and a snapshot leaves them out.
    #[serde(skip)]
    traces: BTreeMap<u64, TraceContext>,
    /// The dates of the messages in `sent` that were reminders with one.
    #[serde(skip)]
    sent_dates: BTreeMap<u64, u64>,
}

/// An entity, and the name of one of its reminders.
pub(crate) type ReminderKey = (String, String);

impl MapKey for ReminderKey {
    fn sort_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl MapKey for (LogTime, String, String) {}

/// What release dea9174 does not keep of reminders. Only the owner acts on it, so replicas with and without it stay the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReminderNotes {
    /// The sent messages that are reminders, each with its name until it is cancelled.
    fired: BTreeMap<u64, Option<String>>,
    /// The numbers of those that are not cancelled.
    standing: BTreeMap<ReminderKey, u64>,
    /// Milliseconds since 1970, for reminders with a date. In a snapshot, sent ones have no entity, and their number as the name.
    /// Release 0.4.0 ignores those.
    dates: SharedMap<ReminderKey, u64>,
    /// For each entity here, the last unanswered message to it from before a division of shards. Release 0.2.1 cannot read these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    inherited: BTreeMap<String, u64>,
}

/// An unanswered message that a division of shards moves to another outbox.
pub(crate) struct MovedSend {
    pub(crate) posted: OutboxMessage,
    /// For a reminder: its name, unless it is cancelled.
    pub(crate) fired: Option<Option<String>>,
}

impl OutboxMessage {
    /// About how much memory it takes.
    fn size(&self) -> usize {
        96 + self.to.len() + self.body.len()
    }
}

impl Outbox {
    /// Completes an outbox that was read from a snapshot.
    pub(crate) fn restored(self, mut notes: ReminderNotes) -> Self {
        let mut sent_dates = BTreeMap::new();
        let keys = notes.dates.iter().map(|(key, _)| key);
        for key in Vec::from_iter(keys.take_while(|key| key.0.is_empty()).cloned()) {
            let number = key.1.parse::<u64>().ok().filter(|number| self.sent.contains_key(number));
            sent_dates.extend(number.zip(notes.dates.remove(&key)));
        }
        Self { notes, sent_dates, bytes: self.sent.values().map(OutboxMessage::size).sum(), ..self }
    }

    /// Takes the part that a snapshot stores apart.
    pub(crate) fn take_notes(&mut self) -> ReminderNotes {
        for (number, date_ms) in std::mem::take(&mut self.sent_dates) {
            self.notes.dates.insert((String::new(), number.to_string()), date_ms);
        }
        std::mem::take(&mut self.notes)
    }

    /// Sends a message from now on, until it is answered.
    pub(crate) fn send(&mut self, posted: OutboxMessage) {
        self.last += 1;
        self.bytes += posted.size();
        self.sent.insert(self.last, posted);
    }

    /// The last `count` messages come from this span.
    pub(crate) fn trace_last(&mut self, count: usize, parent: TraceContext) {
        self.traces.extend(self.sent.keys().rev().take(count).map(|number| (*number, parent)));
    }

    /// The sampled span from which a message comes.
    pub(crate) fn trace(&self, number: u64) -> Option<TraceContext> {
        self.traces.get(&number).copied()
    }

    /// Gives further messages numbers above this one.
    pub(crate) fn skip_to(&mut self, number: u64) {
        self.last = self.last.max(number);
    }

    /// A message was answered.
    pub(crate) fn answered(&mut self, number: u64) {
        let Some(posted) = self.sent.remove(&number) else { return };
        self.bytes -= posted.size();
        self.traces.remove(&number);
        self.sent_dates.remove(&number);
        if self.notes.inherited.get(&posted.to) == Some(&number) {
            self.notes.inherited.remove(&posted.to);
        }
        if let Some(Some(name)) = self.notes.fired.remove(&number) {
            self.notes.standing.remove(&(posted.to, name));
        }
    }

    /// Changes an unanswered message. It keeps its number, so a receiver that has handled it does not handle it again.
    pub fn replace_body(&mut self, number: u64, body: Bytes) {
        if let Some(posted) = self.sent.get_mut(&number) {
            self.bytes = self.bytes + body.len() - posted.body.len();
            posted.body = body;
        }
    }

    /// The number of the last message that was sent.
    pub(crate) const fn last_number(&self) -> u64 {
        self.last
    }

    /// The messages with greater numbers than `after`.
    pub(crate) fn after(&self, after: u64) -> impl Iterator<Item = (u64, &OutboxMessage)> {
        self.sent.range(after + 1..).map(|(number, posted)| (*number, posted))
    }

    /// Whether a message was sent and not answered.
    pub(crate) fn contains(&self, number: u64) -> bool {
        self.sent.contains_key(&number)
    }

    /// The last unanswered message to an entity from before a division.
    pub(crate) fn last_inherited(&self, entity: &str) -> Option<u64> {
        self.notes.inherited.get(entity).copied()
    }

    /// Copies of the unanswered messages, with their numbers.
    pub(crate) fn moved_sends(&self) -> impl Iterator<Item = (u64, MovedSend)> {
        self.after(0).map(|(number, posted)| {
            (number, MovedSend { posted: posted.clone(), fired: self.notes.fired.get(&number).cloned() })
        })
    }

    /// Sends a message to an entity of this shard, ahead of all that other shards send to it.
    pub(crate) fn inherit(&mut self, MovedSend { posted, fired }: MovedSend) {
        let to = posted.to.clone();
        self.send(posted);
        if let Some(Some(name)) = &fired {
            self.notes.standing.insert((to.clone(), name.clone()), self.last);
        }
        match fired {
            Some(name) => _ = self.notes.fired.insert(self.last, name),
            None => _ = self.notes.inherited.insert(to, self.last),
        }
    }

    /// Copies each reminder that is not due into the outbox whose index `place` gives for its owner.
    pub(crate) fn deal_reminders(&self, outboxes: &mut [Self], place: &dyn Fn(&str) -> usize) {
        for (key, (due, posted)) in self.reminders.iter() {
            let outbox = &mut outboxes[place(&key.0)];
            outbox.remind(&key.0, key.1.clone(), *due, posted.clone());
            if let Some(date_ms) = self.notes.dates.get(key) {
                outbox.date(&key.0, &key.1, *date_ms);
            }
        }
    }

    /// How many messages were sent and not answered.
    pub(crate) fn len(&self) -> usize {
        self.sent.len()
    }

    /// About how much memory they take.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The log time after some milliseconds.
pub(crate) fn later(now: LogTime, after_ms: u64) -> LogTime {
    now.after(Duration::from_millis(after_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(name: &str, message: u32) -> OutboxMessage {
        OutboxMessage { to: name.to_owned(), message, body: Bytes::new() }
    }

    #[test]
    fn a_sent_reminder_keeps_its_date_in_a_snapshot_until_it_is_answered() {
        let mut outbox = Outbox::default();
        for (name, due) in [("soon", 1), ("late", 9)] {
            outbox.remind("a", name.to_owned(), LogTime(due), to("a", 0));
            outbox.date("a", name, 1000 * due);
        }
        outbox.expire(LogTime(1));
        let notes = outbox.take_notes();
        let mut outbox = outbox.restored(notes);
        assert_eq!([999, 1000].map(|now_ms| outbox.future_date(1, now_ms)), [Some(1000), None]);
        outbox.answered(1);
        assert_eq!(outbox.future_date(1, 0), None);
        assert_eq!(outbox.take_notes().dates.len(), 1);
    }

    #[test]
    fn reminders_are_sent_once_in_the_order_of_their_time_unless_they_are_forgotten() {
        let mut outbox = Outbox::default();
        let at = |seconds: u64| later(LogTime::default(), seconds * 1000);
        for (entity, name, due) in
            [("a", "late", 9), ("a", "x", 5), ("b", "x", 3), ("c", "x", 4), ("a", "x", 2)]
        {
            outbox.remind(entity, name.to_owned(), at(due), to(entity, due as u32));
        }
        outbox.forget("c", "x");
        outbox.forget("c", "nothing");
        assert_eq!(outbox.next(), Some(at(2)));
        outbox.expire(at(5));
        outbox.expire(at(5));
        let sent: Vec<_> = outbox.after(0).map(|(number, posted)| (number, posted.clone())).collect();
        assert_eq!(sent, [(1, to("a", 2)), (2, to("b", 3))]);
        outbox.forget_all("a");
        assert_eq!((outbox.next(), outbox.len()), (None, 2));
        assert_eq!([1, 2, 3].map(|number| outbox.is_cancelled(number)), [Some(true), Some(false), None]);
        outbox.answered(1);
        assert_eq!(outbox.after(0).count(), 1);
        assert_eq!(outbox.after(2).count(), 0);
        outbox.answered(2);
        assert_eq!((outbox.take_notes(), outbox.bytes()), (ReminderNotes::default(), 0));
    }
}
