//! The next deadline of the asks in each mailbox, for the node's sweeper.
//!
//! Moments may be too early, never too late: a mailbox says when its next deadline is, and is asked again then.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use synod_protocols::Timestamp;

use super::queue::Mailbox;

/// The mailboxes, by moment and actor.
#[derive(Default)]
pub(crate) struct AskDeadlines {
    mailboxes: Mutex<BTreeMap<(Timestamp, u64), Weak<Mailbox>>>,
}

impl AskDeadlines {
    /// A mailbox holds an ask that is due then; `true` when nothing is due before.
    pub(crate) fn enter(&self, due: Timestamp, mailbox: &Arc<Mailbox>) -> bool {
        let mut mailboxes = self.mailboxes.lock();
        let sooner = mailboxes.first_key_value().is_none_or(|((first, _), _)| due < *first);
        // Whoever asked holds the mailbox.
        mailboxes.insert((due, mailbox.actor), Arc::downgrade(mailbox));
        sooner
    }

    /// When to call [`AskDeadlines::expire`].
    pub(crate) fn due(&self) -> Option<Timestamp> {
        self.mailboxes.lock().first_key_value().map(|((due, _), _)| *due)
    }

    /// Tells those who have waited for too long, in all mailboxes.
    pub(crate) fn expire(&self, now: Timestamp) {
        while let Some(mailbox) = self.next(now) {
            let Some(mailbox) = mailbox.upgrade() else { continue };
            if let Some(due) = mailbox.expire(now) {
                self.enter(due, &mailbox);
            }
        }
    }

    fn next(&self, now: Timestamp) -> Option<Weak<Mailbox>> {
        let mut mailboxes = self.mailboxes.lock();
        let first = mailboxes.first_entry().filter(|first| first.key().0 <= now)?;
        Some(first.remove())
    }
}
