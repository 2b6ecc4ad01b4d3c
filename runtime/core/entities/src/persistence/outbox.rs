//! Messages that entities of a shard have sent and that are not answered yet, and those that are sent later: a part of the shard's log.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::LogTime;
use synod_telemetry::TraceContext;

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

    /// Sends an entity a message later, in place of an earlier one of that name.
    pub(crate) fn remind(&mut self, entity: &str, name: String, due: LogTime, posted: OutboxMessage) {
        self.forget(entity, &name);
        self.due.insert((due, entity.to_owned(), name.clone()));
        self.reminders.insert((entity.to_owned(), name), (due, posted));
    }

    /// The reminder that was just set is for this date.
    pub(crate) fn date(&mut self, entity: &str, name: &str, date_ms: u64) {
        self.notes.dates.insert((entity.to_owned(), name.to_owned()), date_ms);
    }

    /// The reminders with a date: when each is due, its message, and the date.
    pub(crate) fn dated(&self) -> impl Iterator<Item = (&ReminderKey, LogTime, &OutboxMessage, u64)> {
        self.notes.dates.iter().filter_map(|(key, date_ms)| {
            self.reminders.get(key).map(|(due, posted)| (key, *due, posted, *date_ms))
        })
    }

    /// The date of a sent reminder, if that is later than `now_ms`. The log time reaches it early after a clock was set back.
    pub(crate) fn future_date(&self, number: u64, now_ms: u64) -> Option<u64> {
        self.sent_dates.get(&number).copied().filter(|date_ms| *date_ms > now_ms)
    }

    /// The name and the message of a sent reminder that is neither answered nor cancelled.
    pub(crate) fn due_reminder(&self, number: u64) -> Option<(&str, &OutboxMessage)> {
        self.notes.fired.get(&number)?.as_deref().zip(self.sent.get(&number))
    }

    /// The number of the oldest such reminder.
    pub(crate) fn first_due_reminder(&self) -> Option<u64> {
        self.notes.fired.iter().find(|(_, name)| name.is_some()).map(|(number, _)| *number)
    }

    /// Whether a sent reminder was cancelled; `None` for other messages.
    pub(crate) fn is_cancelled(&self, number: u64) -> Option<bool> {
        self.notes.fired.get(&number).map(Option::is_none)
    }

    /// Does not remind an entity any more.
    pub(crate) fn forget(&mut self, entity: &str, name: &str) {
        let key = (entity.to_owned(), name.to_owned());
        if let Some(number) = self.notes.standing.remove(&key) {
            self.notes.fired.insert(number, None);
        }
        self.notes.dates.remove(&key);
        if let Some((due, _)) = self.reminders.remove(&key) {
            self.due.remove(&(due, key.0, key.1));
        }
    }

    /// Forgets all reminders of an entity.
    pub(crate) fn forget_all(&mut self, entity: &str) {
        let from = (entity.to_owned(), String::new());
        let is_its = |(of, _): &&ReminderKey| of == entity;
        let set = self.reminders.starting_at(&from).map(|(key, _)| key).take_while(is_its);
        let sent = self.notes.standing.range(&from..).map(|(key, _)| key).take_while(is_its);
        let names: Vec<String> = set.chain(sent).map(|(_, name)| name.clone()).collect();
        names.iter().for_each(|name| self.forget(entity, name));
    }

    /// Forgets all reminders of an entity, and empties those that were sent already.
    pub(crate) fn erase_reminders(&mut self, entity: &str) {
        self.forget_all(entity);
        for number in self.notes.fired.keys() {
            if let Some(posted) = self.sent.get_mut(number).filter(|posted| posted.to == entity) {
                self.bytes -= std::mem::take(&mut posted.body).len();
            }
        }
    }

    /// Sends a copy of a reminder's message, if there is such a reminder.
    pub(crate) fn send_now(&mut self, entity: &str, name: &str) {
        if let Some((_, posted)) = self.reminders.get(&(entity.to_owned(), name.to_owned())) {
            self.send(posted.clone());
        }
    }

    /// The names with this prefix that have reminders, once for each reminder.
    pub(crate) fn reminded<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        let from = self.reminders.starting_at(&(prefix.to_owned(), String::new()));
        from.map(|(key, _)| key.0.as_str()).take_while(move |name| name.starts_with(prefix))
    }

    /// About how much memory the reminders take, if their messages are small.
    pub(crate) fn reminder_bytes(&self) -> usize {
        600 * self.reminders.len()
    }

    pub(crate) fn reminder_count(&self) -> usize {
        self.reminders.len()
    }

    pub(crate) fn has_reminder(&self, entity: &str, name: &str) -> bool {
        self.reminders.get(&(entity.to_owned(), name.to_owned())).is_some()
    }

    /// When the next reminder is due.
    pub(crate) fn next(&self) -> Option<LogTime> {
        self.due.first().map(|(due, ..)| *due)
    }

    /// All reminders with their times, the earliest first.
    pub(crate) fn reminders(&self) -> impl Iterator<Item = (LogTime, &OutboxMessage)> {
        let keys = self.due.iter().map(|(_, entity, name)| (entity.clone(), name.clone()));
        keys.filter_map(|key| self.reminders.get(&key)).map(|(due, posted)| (*due, posted))
    }

    /// The reminders of an entity that are not due, by name: when each is due, its message, and its date if it has one.
    pub(crate) fn reminders_of<'a>(
        &'a self,
        entity: &'a str,
    ) -> impl Iterator<Item = (&'a str, LogTime, &'a OutboxMessage, Option<u64>)> {
        let from = self.reminders.starting_at(&(entity.to_owned(), String::new()));
        from.take_while(move |(key, _)| key.0 == entity)
            .map(|(key, (due, posted))| (key.1.as_str(), *due, posted, self.notes.dates.get(key).copied()))
    }

    /// How many of the messages up to number `last` are reminders that are neither answered nor cancelled. Looks at `most` of them.
    pub(crate) fn due_reminders(&self, last: u64, most: usize) -> usize {
        self.notes.fired.range(..=last).take(most).filter(|(_, name)| name.is_some()).count()
    }

    /// The number of the last message that was sent.
    pub(crate) const fn last_number(&self) -> u64 {
        self.last
    }

    /// Sends the reminders that are due.
    pub(crate) fn expire(&mut self, now: LogTime) {
        while self.next().is_some_and(|due| due <= now) {
            let (_, entity, name) = self.due.pop_first().expect("one is due");
            if let Some((key, (_, posted))) = self.reminders.remove_entry(&(entity, name)) {
                // A side record's reminder goes to its entity, and is harmless when it comes too late.
                let is_own = posted.to == key.0;
                self.send(posted);
                if let Some(date_ms) = self.notes.dates.remove(&key) {
                    self.sent_dates.insert(self.last, date_ms);
                }
                if !is_own {
                    continue;
                }
                self.notes.fired.insert(self.last, Some(key.1.clone()));
                self.notes.standing.insert(key, self.last);
            }
        }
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
