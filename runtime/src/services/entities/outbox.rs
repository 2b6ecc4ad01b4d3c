//! Messages that entities of a shard have sent and that are not answered yet, and those that are sent later: a part of the shard's log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::LogTime;

/// A message on its way from one entity to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Posted {
    /// The entity to which it goes, as `kind/id`.
    pub(super) to: String,
    /// Which message it is.
    pub(super) message: u32,
    /// The message, encoded.
    pub(super) body: Bytes,
}

/// The messages of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outbox {
    /// The number of the last message that was sent.
    last: u64,
    sent: BTreeMap<u64, Posted>,
    /// By entity and name.
    reminders: BTreeMap<(String, String), (LogTime, Posted)>,
    /// When each of them is due.
    due: BTreeSet<(LogTime, String, String)>,
}

impl Outbox {
    /// Sends a message from now on, until it is answered.
    pub(super) fn send(&mut self, posted: Posted) {
        self.last += 1;
        self.sent.insert(self.last, posted);
    }

    /// A message was answered.
    pub(super) fn answered(&mut self, number: u64) {
        self.sent.remove(&number);
    }

    /// Sends an entity a message later, in place of an earlier one of that name.
    pub(super) fn remind(&mut self, entity: &str, name: String, due: LogTime, posted: Posted) {
        self.forget(entity, &name);
        self.due.insert((due, entity.to_owned(), name.clone()));
        self.reminders.insert((entity.to_owned(), name), (due, posted));
    }

    /// Does not remind an entity any more.
    pub(super) fn forget(&mut self, entity: &str, name: &str) {
        let key = (entity.to_owned(), name.to_owned());
        if let Some((due, _)) = self.reminders.remove(&key) {
            self.due.remove(&(due, key.0, key.1));
        }
    }

    /// Forgets all reminders of an entity.
    pub(super) fn forget_all(&mut self, entity: &str) {
        let from = (entity.to_owned(), String::new());
        let names = self.reminders.range(from..).take_while(|((of, _), _)| of == entity);
        let names: Vec<String> = names.map(|((_, name), _)| name.clone()).collect();
        names.iter().for_each(|name| self.forget(entity, name));
    }

    /// When the next reminder is due.
    pub(super) fn next(&self) -> Option<LogTime> {
        self.due.first().map(|(due, ..)| *due)
    }

    /// All reminders with their times, the earliest first.
    pub(super) fn reminders(&self) -> impl Iterator<Item = (LogTime, &Posted)> {
        let keys = self.due.iter().map(|(_, entity, name)| (entity.clone(), name.clone()));
        keys.filter_map(|key| self.reminders.get(&key)).map(|(due, posted)| (*due, posted))
    }

    /// Sends the reminders that are due.
    pub(super) fn expire(&mut self, now: LogTime) {
        while self.next().is_some_and(|due| due <= now) {
            let (_, entity, name) = self.due.pop_first().expect("one is due");
            if let Some((_, posted)) = self.reminders.remove(&(entity, name)) {
                self.send(posted);
            }
        }
    }

    /// The messages with greater numbers than `after`.
    pub(super) fn after(&self, after: u64) -> impl Iterator<Item = (u64, &Posted)> {
        self.sent.range(after + 1..).map(|(number, posted)| (*number, posted))
    }

    /// How many messages were sent and not answered.
    pub(super) fn len(&self) -> usize {
        self.sent.len()
    }
}

/// The log time after some milliseconds.
pub(super) fn later(now: LogTime, after_ms: u64) -> LogTime {
    now.after(Duration::from_millis(after_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(name: &str) -> Posted {
        Posted { to: name.to_owned(), message: 1, body: Bytes::new() }
    }

    #[test]
    fn reminders_are_sent_once_in_the_order_of_their_time_unless_they_are_forgotten() {
        let mut outbox = Outbox::default();
        let at = |seconds: u64| later(LogTime::default(), seconds * 1000);
        for (entity, name, due) in
            [("a", "late", 9), ("a", "x", 5), ("b", "x", 3), ("c", "x", 4), ("a", "x", 2)]
        {
            outbox.remind(entity, name.to_owned(), at(due), to(&format!("{entity} {due}")));
        }
        outbox.forget("c", "x");
        outbox.forget("c", "nothing");
        assert_eq!(outbox.next(), Some(at(2)));
        outbox.expire(at(5));
        outbox.expire(at(5));
        let sent: Vec<_> = outbox.after(0).map(|(number, posted)| (number, posted.to.clone())).collect();
        assert_eq!(sent, [(1, "a 2".to_owned()), (2, "b 3".to_owned())]);
        outbox.forget_all("a");
        assert_eq!((outbox.next(), outbox.len()), (None, 2));
        outbox.answered(1);
        assert_eq!(outbox.after(0).count(), 1);
        assert_eq!(outbox.after(2).count(), 0);
    }
}
