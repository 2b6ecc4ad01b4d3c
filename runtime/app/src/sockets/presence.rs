//! The presence of one channel: the entries of this node, their merge with those of peers, and the lists that clients get.
//!
//! Users and values are JSON text throughout, so a node passes on what another version of the program has written.

use std::collections::{BTreeMap, BTreeSet};

use actix_web::web::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use synod::internal::actors::actor::{CallerShare, ShareCharge, ShareCounter};
use synod::wire::{Form, decode, encode};

use crate::sockets::channel_error::{ChannelError, ENTRY_BYTES_MAX, PRESENCE_BYTES_MAX};

/// What MessagePack adds to an entry, at most.
const ENTRY_OVERHEAD_BYTES: usize = 16;
/// The budget of the clients' shares, in entries of the largest size.
const PLACES: u64 = (PRESENCE_BYTES_MAX / ENTRY_BYTES_MAX) as u64;

/// One socket in a channel's presence. Nodes send each other arrays of these.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PresenceEntry {
    user: String,
    /// Microseconds since 1970. A user's latest entry counts.
    time: u64,
    value: String,
}

/// The entries of this node's sockets. Peers and clients get only the latest of each user.
#[derive(Default)]
pub(crate) struct LocalPresence {
    /// By socket.
    entries: BTreeMap<u64, ChargedEntry>,
    /// The size and the socket of each entry, by user.
    sizes: BTreeMap<String, BTreeSet<(usize, u64)>>,
    /// The sum of each user's largest entry, because any entry becomes the latest when the later ones leave.
    bytes: usize,
    shares: ShareCounter,
    latest_time: u64,
    has_changed: bool,
}

struct ChargedEntry {
    entry: PresenceEntry,
    /// One place for the socket's client.
    charge: Option<ShareCharge>,
}

/// The users of all nodes, each once.
#[derive(Default)]
pub(crate) struct PresenceList(BTreeMap<String, PresenceEntry>);

impl PresenceEntry {
    /// `value` is JSON already.
    pub(crate) fn new(user: &str, value: String, time: u64) -> Result<Self, ChannelError> {
        let user = serde_json::to_string(user)?;
        let bytes = user.len() + value.len();
        if bytes > ENTRY_BYTES_MAX {
            return Err(ChannelError::EntryTooLarge(bytes));
        }
        Ok(Self { user, time, value })
    }

    fn bytes(&self) -> usize {
        self.user.len() + self.value.len() + ENTRY_OVERHEAD_BYTES
    }
}

impl LocalPresence {
    /// Replaces a socket's entry. One that adds no bytes always fits. Returns whether it is the socket's first.
    pub(crate) fn set(
        &mut self,
        id: u64,
        mut entry: PresenceEntry,
        client: Option<CallerShare>,
        peers: &[Bytes],
    ) -> Result<bool, ChannelError> {
        let before = self.bytes;
        let (earlier, charge) = match self.take(id) {
            Some(ChargedEntry { entry, charge }) => (Some(entry), charge),
            None => (None, client.map(|client| self.shares.charge(client, 0))),
        };
        if let Err(refusal) = admit(before, self.bytes + self.growth_by(&entry), peers, charge.as_ref()) {
            if let Some(entry) = earlier {
                self.put(id, ChargedEntry { entry, charge });
            }
            return Err(refusal);
        }
        entry.time = entry.time.max(self.latest_time + 1);
        self.latest_time = entry.time;
        self.has_changed = true;
        self.put(id, ChargedEntry { entry, charge });
        Ok(earlier.is_none())
    }

    /// Returns whether the socket had an entry.
    pub(crate) fn remove(&mut self, id: u64) -> bool {
        let had_entry = self.take(id).is_some();
        self.has_changed |= had_entry;
        had_entry
    }

    /// The value for peers, if it has changed since the last call. It is empty without entries.
    pub(crate) fn take_change(&mut self) -> Option<Bytes> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        let mut encoded = BytesMut::with_capacity(self.bytes);
        if !self.entries.is_empty() {
            encode(&self.entries(), Form::Compact, &mut encoded).expect("entries are plain data");
        }
        Some(encoded.freeze())
    }

    /// The latest entry of each user.
    pub(crate) fn entries(&self) -> Vec<PresenceEntry> {
        let latest = self.sizes.values().filter_map(|sockets| {
            sockets.iter().map(|(_, id)| &self.entries[id].entry).max_by_key(|entry| entry.time)
        });
        latest.cloned().collect()
    }

    fn put(&mut self, id: u64, charged: ChargedEntry) {
        let entry = &charged.entry;
        self.bytes += self.growth_by(entry);
        self.sizes.entry(entry.user.clone()).or_default().insert((entry.bytes(), id));
        self.entries.insert(id, charged);
    }

    fn take(&mut self, id: u64) -> Option<ChargedEntry> {
        let charged = self.entries.remove(&id)?;
        let entry = &charged.entry;
        let sockets = self.sizes.get_mut(&entry.user).expect("each entry has its size");
        sockets.remove(&(entry.bytes(), id));
        if sockets.is_empty() {
            self.sizes.remove(&entry.user);
        }
        self.bytes -= self.growth_by(entry);
        Some(charged)
    }

    /// The bytes by which an entry exceeds the largest one of its user.
    fn growth_by(&self, entry: &PresenceEntry) -> usize {
        let largest = self.sizes.get(&entry.user).and_then(BTreeSet::last);
        entry.bytes().saturating_sub(largest.map_or(0, |(bytes, _)| *bytes))
    }
}

/// Decides whether the entries of this node may go from `before` to `after` bytes, and charges the client its place.
fn admit(
    before: usize,
    after: usize,
    peers: &[Bytes],
    charge: Option<&ShareCharge>,
) -> Result<(), ChannelError> {
    let mut used_bytes = 0;
    if after > before {
        let peer_bytes: usize = peers.iter().map(Bytes::len).sum();
        if after + peer_bytes > PRESENCE_BYTES_MAX {
            return Err(ChannelError::PresenceFull);
        }
        // The client may be doing the same at each peer, whose entries arrive late.
        used_bytes = after + peer_bytes.max(after * peers.len());
    }
    let used = (used_bytes / ENTRY_BYTES_MAX) as u64;
    if charge.is_some_and(|charge| !charge.admits(1, used, PLACES)) {
        return Err(ChannelError::OverShare);
    }
    Ok(())
}

impl PresenceList {
    /// All nodes come to the same list from the same entries.
    pub(crate) fn merge(mut entries: Vec<PresenceEntry>, peers: &[Bytes]) -> Self {
        for peer in peers {
            match decode::<Vec<PresenceEntry>>(peer, peer.len()) {
                Ok(theirs) => entries.extend(theirs),
                Err(error) => tracing::debug!(%error, "the presence of a peer cannot be read"),
            }
        }
        let mut users: BTreeMap<String, PresenceEntry> = BTreeMap::new();
        for entry in entries {
            let known = users.get(&entry.user);
            if known.is_none_or(|known| (known.time, &known.value) < (entry.time, &entry.value)) {
                users.insert(entry.user.clone(), entry);
            }
        }
        Self(users)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The field `present` with all users.
    pub(crate) fn whole(&self) -> String {
        self.changed_since(&Self::default())
    }

    /// The fields `present` and `left`, with what differs from `before`.
    pub(crate) fn difference(&self, before: &Self) -> Option<String> {
        let present = self.changed_since(before);
        let left = before.0.keys().filter(|user| !self.0.contains_key(*user));
        let left: Vec<&str> = left.map(String::as_str).collect();
        let is_same = left.is_empty() && present == Self::default().whole();
        (!is_same).then(|| format!(r#"{present},"left":[{}]"#, left.join(",")))
    }

    pub(crate) fn parse(&self) -> BTreeMap<String, Value> {
        let mut users = BTreeMap::new();
        for PresenceEntry { user, value, .. } in self.0.values() {
            if let Ok(user) = serde_json::from_str::<String>(user) {
                // It fails only for a value that is nested too deeply for the parser.
                users.insert(user, serde_json::from_str::<Value>(value).unwrap_or_default());
            }
        }
        users
    }

    fn changed_since(&self, before: &Self) -> String {
        let mut pairs = Vec::new();
        for PresenceEntry { user, value, .. } in self.0.values() {
            if before.0.get(user).is_none_or(|known| known.value != *value) {
                pairs.push(format!("{user}:{value}"));
            }
        }
        format!(r#""present":{{{}}}"#, pairs.join(","))
    }
}
