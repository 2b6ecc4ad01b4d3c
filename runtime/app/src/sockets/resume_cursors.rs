//! [`ResumeCursors`]: the cursors at which a client continues the followers of its earlier socket.
//!
//! They come in the query, as `after.NAME`. Proxies limit its length, so with `after.*=message` they come in the first message.

use parking_lot::Mutex;
use tokio::sync::SetOnce;

use crate::live::event_stream::{READS_MAX, query_pairs};
use crate::sockets::close::{CloseCause, INVALID_DATA};

/// The first frame to a client whose cursors follow. A node of release 0.4.0 does not send it.
pub(crate) const AWAITED_FRAME: &[u8] = br#"{"cursors":"awaited"}"#;
/// Maximum size of the message with the cursors. It has room for 100 with the longest names and keys.
pub(crate) const CURSORS_BYTES_MAX: usize = 256 << 10;

/// Names of reads, each with its cursor.
type NamedCursors = Vec<(String, String)>;

pub(crate) struct ResumeCursors {
    in_query: NamedCursors,
    /// Unset while the message is awaited.
    in_message: SetOnce<NamedCursors>,
    /// The names whose cursors are used up.
    used: Mutex<Vec<String>>,
}

impl ResumeCursors {
    pub(crate) fn of_query(query: &str) -> Self {
        let named = |(key, cursor): (String, String)| Some((key.strip_prefix("after.")?.to_owned(), cursor));
        let in_query: NamedCursors = query_pairs(query).into_iter().filter_map(named).collect();
        let has_message = find(&in_query, "*") == Some("message");
        let in_message = SetOnce::new_with((!has_message).then(Vec::new));
        Self { in_query, in_message, used: Mutex::default() }
    }

    /// Whether the client's next message has the cursors.
    pub(crate) fn are_awaited(&self) -> bool {
        !self.in_message.initialized()
    }

    /// Takes that message.
    pub(crate) fn receive(&self, json: &[u8]) -> Result<(), CloseCause> {
        let cursors = serde_json::from_slice::<NamedCursors>(json).ok().filter(|all| all.len() <= READS_MAX);
        let Some(cursors) = cursors else {
            let reason =
                format!("after.*=message needs a first message with up to {READS_MAX} pairs [NAME, CURSOR]");
            return Err(CloseCause::new(INVALID_DATA, &reason));
        };
        let _again = self.in_message.set(cursors);
        Ok(())
    }

    /// Uses up the cursor of this name. Says whether this is the first use, and there may be one.
    pub(crate) fn claim(&self, name: &str) -> bool {
        let may_exist =
            self.in_message.get().is_none_or(|in_message| self.lookup(in_message, name).is_some());
        let mut used = self.used.lock();
        let is_first = may_exist && !used.iter().any(|other| other == name);
        if is_first {
            used.push(name.to_owned());
        }
        is_first
    }

    /// The cursor of this name. It waits for the message.
    pub(crate) async fn cursor_of(&self, name: &str) -> Option<&str> {
        self.lookup(self.in_message.wait().await, name)
    }

    fn lookup<'a>(&'a self, in_message: &'a [(String, String)], name: &str) -> Option<&'a str> {
        find(in_message, name).or_else(|| find(&self.in_query, name))
    }
}

/// An empty cursor counts as none.
fn find<'a>(cursors: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let (_, cursor) = cursors.iter().find(|(other, _)| other == name)?;
    (!cursor.is_empty()).then_some(cursor.as_str())
}
