//! The messages that wait for one subscriber. A subscriber that falls too far behind is disconnected, so none misses a message without knowing.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::protocol::glob::Pattern;
use crate::protocol::reply::{Message, PART_BYTES, Reply};

/// Maximum size of the messages that wait. Redis has the same limit.
pub(crate) const OUTBOX_BYTES_MAX: usize = 32 << 20;

/// The messages of one connection, in the order of their arrival. Only that connection waits for it.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    waiting: Mutex<Backlog>,
    filled: Notify,
    overflowed: Notify,
}

#[derive(Debug, Default)]
struct Backlog {
    /// Each with the pattern that it matched.
    messages: VecDeque<(Arc<Message>, Option<Pattern>)>,
    /// Stays above the limit once it was.
    bytes: usize,
}

impl Outbox {
    pub(crate) fn push(&self, message: &Arc<Message>, pattern: Option<&Pattern>) {
        let mut waiting = self.waiting.lock();
        waiting.bytes = waiting.bytes.saturating_add(size(message));
        if waiting.bytes > OUTBOX_BYTES_MAX {
            waiting.messages = VecDeque::new();
            self.overflowed.notify_one();
        } else {
            waiting.messages.push_back((message.clone(), pattern.cloned()));
            self.filled.notify_one();
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.lock().messages.len()
    }

    /// The oldest message, as a client gets it.
    pub(crate) fn pop(&self) -> Option<Reply> {
        let mut waiting = self.waiting.lock();
        let (message, pattern) = waiting.messages.pop_front()?;
        waiting.bytes -= size(&message);
        drop(waiting);
        let head = match pattern {
            Some(pattern) => vec![Bytes::from_static(b"pmessage"), pattern.text()],
            None => vec![Bytes::from_static(b"message")],
        };
        let parts = head.into_iter().chain([message.0.clone().into(), message.1.clone()]);
        Some(Reply::Push(parts.map(Reply::Bulk).collect()))
    }

    /// Completes when there may be a message.
    pub(crate) async fn filled(&self) {
        self.filled.notified().await;
    }

    /// Completes once messages were dropped.
    pub(crate) async fn overflowed(&self) {
        self.overflowed.notified().await;
    }
}

fn size((name, message): &Message) -> usize {
    PART_BYTES + name.len() + message.len()
}
