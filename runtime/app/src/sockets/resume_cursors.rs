//! [`ResumeCursors`]: the cursors at which a client continues the followers of its earlier socket.
//!
//! They come in the query, as `after.NAME`. Proxies limit its length, so with `after.*=message` they come in the first message.
//! Each counts towards the node's budget for sockets until it is used.

use parking_lot::Mutex;
use synod::telemetry::Gauge;
use tokio::sync::oneshot;

use crate::live::event_stream::{READS_MAX, check_names, query_pairs};
use crate::sockets::close::{CloseCause, INVALID_DATA, TRY_AGAIN_LATER};
use crate::sockets::queue::SendQueue;

/// The first frame to a client whose cursors follow. A node of release 0.4.0 does not send it.
pub(crate) const AWAITED_FRAME: &[u8] = br#"{"cursors":"awaited"}"#;
/// Maximum size of the message with the cursors. It has room for 100 with the longest names and keys.
pub(crate) const CURSORS_BYTES_MAX: usize = 256 << 10;
/// Maximum length of a cursor in that message. The longest key takes 2,058 digits, and the rest up to 32 characters.
const CURSOR_BYTES_MAX: usize = 2_100;
/// The memory of a cursor beside its name and text.
const OVERHEAD_BYTES: usize = 96;

/// The name of a read, and its cursor.
type NamedCursor = (String, String);

pub(crate) struct ResumeCursors(Mutex<State>);

/// Gives the cursor of one read once the client has sent it, or an error if the read has none.
pub(crate) type CursorClaim = oneshot::Receiver<ResumeCursor>;

/// A cursor as the client has sent it. It counts towards the node's budget until it is dropped.
pub(crate) struct ResumeCursor {
    name: String,
    text: String,
    budget: Gauge,
}

struct State {
    /// Of several with one name, the first counts.
    unused: Vec<ResumeCursor>,
    /// The claims that wait for the message, in their order. `None` if no message is awaited.
    waiting: Option<Vec<(String, oneshot::Sender<ResumeCursor>)>>,
}

impl ResumeCursors {
    pub(crate) fn of_query(query: &str, queue: &SendQueue) -> Self {
        let named = |(key, cursor): (String, String)| Some((key.strip_prefix("after.")?.to_owned(), cursor));
        let mut pairs: Vec<NamedCursor> = query_pairs(query).into_iter().filter_map(named).collect();
        let has_message = pairs.iter().any(|(name, cursor)| name == "*" && cursor == "message");
        pairs.retain(|(name, _)| check_names(&[name.as_str()]).is_ok());
        Self(Mutex::new(State { unused: charge_all(pairs, queue), waiting: has_message.then(Vec::new) }))
    }

    /// Whether the client's next message has the cursors.
    pub(crate) fn are_awaited(&self) -> bool {
        self.0.lock().waiting.is_some()
    }

    /// Takes that message.
    pub(crate) fn receive(&self, json: &[u8], queue: &SendQueue) -> Result<(), CloseCause> {
        let are_possible =
            |pairs: &Vec<NamedCursor>| pairs.len() <= READS_MAX && pairs.iter().all(is_possible);
        let Some(pairs) = serde_json::from_slice::<Vec<NamedCursor>>(json).ok().filter(are_possible) else {
            let reason =
                format!("after.*=message needs a first message with up to {READS_MAX} pairs [NAME, CURSOR]");
            return Err(CloseCause::new(INVALID_DATA, &reason));
        };
        if !queue.node_has_room_for(json.len()) {
            return Err(CloseCause::new(TRY_AGAIN_LATER, "the node has no room for so many cursors"));
        }
        let mut state = self.0.lock();
        let mut in_query = std::mem::replace(&mut state.unused, charge_all(pairs, queue));
        state.unused.append(&mut in_query);
        for (name, read) in state.waiting.take().unwrap_or_default() {
            state.hand_over(&name, read);
        }
        Ok(())
    }

    /// Uses up the cursor of this name. Only the first claim gets it.
    pub(crate) fn claim(&self, name: &str) -> CursorClaim {
        let (read, claim) = oneshot::channel();
        let mut state = self.0.lock();
        match &mut state.waiting {
            Some(waiting) if waiting.iter().any(|(other, _)| other == name) => {}
            Some(waiting) => waiting.push((name.to_owned(), read)),
            None => state.hand_over(name, read),
        }
        claim
    }
}

impl State {
    fn hand_over(&mut self, name: &str, read: oneshot::Sender<ResumeCursor>) {
        let named: Vec<_> = self.unused.extract_if(.., |cursor| cursor.name == name).collect();
        if let Some(cursor) = named.into_iter().next() {
            // The read may have been stopped.
            drop(read.send(cursor));
        }
        self.unused.shrink_to(2 * self.unused.len());
    }
}

impl ResumeCursor {
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    fn memory_bytes(&self) -> i64 {
        (self.name.len() + self.text.len() + OVERHEAD_BYTES) as i64
    }
}

impl Drop for ResumeCursor {
    fn drop(&mut self) {
        self.budget.dec_by(self.memory_bytes());
    }
}

/// Whether a read can have this name, and a cursor of this length.
fn is_possible((name, cursor): &NamedCursor) -> bool {
    check_names(&[name.as_str()]).is_ok() && cursor.len() <= CURSOR_BYTES_MAX
}

/// An empty cursor counts as none.
fn charge_all(pairs: Vec<NamedCursor>, queue: &SendQueue) -> Vec<ResumeCursor> {
    let charge = |(name, text): NamedCursor| {
        let cursor = ResumeCursor { name, text, budget: queue.statistics().queued_bytes.clone() };
        cursor.budget.inc_by(cursor.memory_bytes());
        cursor
    };
    pairs.into_iter().filter(|(_, text)| !text.is_empty()).map(charge).collect()
}
