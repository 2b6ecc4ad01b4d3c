//! Sets, cancels and fires the reminders of a shard. A reminder fires when the log's time reaches it, and is then a message of the outbox.

use bytes::Bytes;
use synod_protocols::LogTime;

use crate::persistence::outbox::{Outbox, OutboxMessage, ReminderKey};

impl Outbox {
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
            // Nobody reads it any more, and an erasure would have to search for it.
            self.replace_body(number, Bytes::new());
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

    /// Fires the reminders that are due.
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
}
