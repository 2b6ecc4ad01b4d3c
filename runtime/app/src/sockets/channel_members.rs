//! The sockets of this node that have joined one channel. Each frame for them is encoded once, and pushed into their queues.

use std::collections::BTreeMap;

use actix_web::web::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use synod::services::topics::Missed;

use crate::sockets::frame::TextFrame;
use crate::sockets::presence::PresenceList;
use crate::sockets::queue::SendQueue;

/// The members of one channel.
pub(crate) struct ChannelMembers {
    /// How each frame begins: `{"channel":NAME,`.
    head: String,
    /// Locked during a broadcast, so that a socket gets nothing after it has left.
    by_id: Mutex<BTreeMap<u64, ChannelMember>>,
}

struct ChannelMember {
    queue: SendQueue,
    /// Whether it has got the whole presence, which differences can follow.
    has_list: bool,
}

impl ChannelMembers {
    pub(crate) fn new(channel: &str) -> Self {
        Self { head: format!(r#"{{"channel":{},"#, Value::from(channel)), by_id: Mutex::default() }
    }

    /// A member stays as it is.
    pub(crate) fn add(&self, id: u64, queue: &SendQueue) {
        self.by_id
            .lock()
            .entry(id)
            .or_insert_with(|| ChannelMember { queue: queue.clone(), has_list: false });
    }

    /// A client that has a presence list gets an empty one, since nothing would correct its list from now on.
    pub(crate) fn remove(&self, id: u64) {
        let removed = self.by_id.lock().remove(&id);
        if let Some(ChannelMember { queue, has_list: true }) = removed {
            queue.push(&self.frame(&PresenceList::default().whole(), &[]));
        }
    }

    pub(crate) fn broadcast(&self, received: Result<Bytes, Missed>) {
        let frame = match received {
            Ok(json) => self.frame(r#""data":"#, &json),
            Err(_) => self.frame(r#""missed":true"#, &[]),
        };
        for member in self.by_id.lock().values() {
            member.queue.push(&frame);
        }
    }

    /// Sends the difference to the members that have `before`, and the whole list to the others, unless it is empty.
    pub(crate) fn show_presence(&self, before: &PresenceList, now: &PresenceList) {
        let difference = now.difference(before).map(|fields| self.frame(&fields, &[]));
        let mut whole: Option<TextFrame> = None;
        for member in self.by_id.lock().values_mut() {
            if member.has_list {
                if let Some(difference) = &difference {
                    member.queue.push(difference);
                }
            } else if !now.is_empty() {
                member.queue.push(whole.get_or_insert_with(|| self.frame(&now.whole(), &[])));
                member.has_list = true;
            }
        }
    }

    fn frame(&self, fields: &str, json: &[u8]) -> TextFrame {
        TextFrame::from_json(&[self.head.as_bytes(), fields.as_bytes(), json, b"}"])
    }
}
