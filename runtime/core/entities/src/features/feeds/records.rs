//! The records in which a shard stores its feeds. Replicas of every release keep them, without reading them.
//!
//! | name | content |
//! |---|---|
//! | `#:f/KIND` | the [`FeedHead`] |
//! | `#:f/KIND/POSITION` | a segment: entries as its events. `POSITION` counts the bytes of the era before it. |
//! | `#:o/KIND/PROJECTION` | the offset of a projection, as text |
//!
//! An entry has the events of one message: time in milliseconds `u64`, the entity's event number before them `u64`, and the id. Then follow
//! the events, and [`DELETED`] for each deletion. The id and each event stand behind their length as a `u32`.
//! An imported state follows [`REPLACED`], and needs format level 3. The entry of an erased entity is all zeros.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::{decode, encode_body};

use crate::messages::feeds::{EncodedChange, EncodedEntry, ResetReason};
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::feed_segments::{FEEDS, segment_name};
use crate::persistence::table::view::TableView;

/// The length that stands for a deletion.
const DELETED: u32 = u32::MAX;
/// The length that announces a state.
const REPLACED: u32 = u32::MAX - 1;

/// Says that a feed is complete from the start of its era up to the end of a tenure. It is too short to be paged out.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct FeedHead {
    /// The last tenure whose owner kept the feed.
    pub(crate) tenure: u64,
    pub(crate) era: u64,
    /// What readers with an offset of another era are told.
    pub(crate) reason: ResetReason,
}

impl FeedHead {
    pub(crate) fn find(table: &TableView, kind: &str) -> Option<Self> {
        decode(table.pinned(&format!("{FEEDS}{kind}"))?.read().0?, usize::MAX).ok()
    }

    pub(crate) fn store(self, kind: &str) -> ShardChange {
        ShardChange::Entity { name: format!("{FEEDS}{kind}"), deed: EntityAction::State(encode_body(&self)) }
    }
}

pub(crate) fn offset_name(kind: &str, projection: &str) -> String {
    format!("#:o/{kind}/{projection}")
}

/// The entry for what a message did, if it has events, a state or a deletion. The shard's owner puts the segment into its name.
pub(crate) fn entry_for(
    entity: &str,
    time: SystemTime,
    event_number: u64,
    actions: &[EntityAction],
) -> Option<ShardChange> {
    actions.iter().find(|action| {
        matches!(action, EntityAction::Event(_) | EntityAction::State(_) | EntityAction::Delete)
    })?;
    let id = id_of(entity);
    let mut entry = Vec::with_capacity(20 + id.len() + actions.iter().map(|it| 4 + it.size()).sum::<usize>());
    entry.put_u64_le(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64);
    entry.put_u64_le(event_number);
    put_part(&mut entry, id.as_bytes());
    for action in actions {
        match action {
            EntityAction::Event(event) => put_part(&mut entry, event),
            EntityAction::Delete => entry.put_u32_le(DELETED),
            EntityAction::State(state) => {
                entry.put_u32_le(REPLACED);
                put_part(&mut entry, state);
            }
            EntityAction::Keep { .. }
            | EntityAction::Send(_)
            | EntityAction::Remind { .. }
            | EntityAction::Forget(_) => {}
        }
    }
    let name = segment_name(kind_of(entity), 0);
    Some(ShardChange::Entity { name, deed: EntityAction::Event(entry.into()) })
}

/// `None` if the bytes are no entry.
pub(crate) fn read_entry(entry: &[u8]) -> Option<EncodedEntry> {
    let mut rest = Bytes::copy_from_slice(entry);
    let (time_ms, mut number) = (rest.try_get_u64_le().ok()?, rest.try_get_u64_le().ok()?);
    let length = rest.try_get_u32_le().ok()?;
    let (id, mut changes) = (String::from_utf8(take_part(&mut rest, length)?.to_vec()).ok()?, Vec::new());
    while !rest.is_empty() {
        let change = match rest.try_get_u32_le().ok()? {
            DELETED => (0, EncodedChange::Deleted),
            REPLACED => {
                let length = rest.try_get_u32_le().ok()?;
                (number + 1, EncodedChange::State(take_part(&mut rest, length)?))
            }
            length => (number + 1, EncodedChange::Event(take_part(&mut rest, length)?)),
        };
        number = change.0;
        changes.push(change);
    }
    Some(EncodedEntry { id, time_ms, changes })
}

fn put_part(entry: &mut Vec<u8>, part: &[u8]) {
    entry.put_u32_le(part.len() as u32);
    entry.put_slice(part);
}

fn take_part(rest: &mut Bytes, length: u32) -> Option<Bytes> {
    (length as usize <= rest.len()).then(|| rest.split_to(length as usize))
}
