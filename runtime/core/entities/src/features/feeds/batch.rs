//! The batches that a projection gets: changes of one shard's entities between two offsets.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use synod_wire::decode;

use crate::features::feeds::offset::FeedOffset;
use crate::messages::feeds::{EncodedChange, EncodedEntry, ResetReason};
use crate::model::entity::Entity;
use crate::model::rebuild::event_of;

/// Committed changes of the entities of one kind in one shard, in order. The events of one message are in one batch.
#[non_exhaustive]
pub struct FeedBatch<E: Entity> {
    /// The shard. An entity stays in its shard until a restore divides that.
    pub shard: u32,
    /// If it is set, drop all that you have of this shard before you apply the items.
    pub reset: Option<ResetReason>,
    /// The offset that this batch follows. A sink that stores offsets refuses the batch unless it has exactly this one.
    pub previous: Option<FeedOffset>,
    /// The offset after the items.
    pub offset: FeedOffset,
    /// Grows with each node that takes the shard over, as [`Live::token`](crate::model::entity::Live::token) does.
    pub token: u64,
    /// There may be none.
    pub items: Vec<FeedItem<E>>,
}

/// One change of one entity.
#[non_exhaustive]
pub struct FeedItem<E: Entity> {
    /// The entity's id.
    pub id: String,
    /// The entity's event number after the change. Each event or import adds 1, and a deletion sets it to 0.
    pub number: u64,
    /// When its host handled the message or read the state, to the millisecond.
    pub time: SystemTime,
    /// What has changed.
    pub change: FeedChange<E>,
}

/// What has happened to an entity.
#[non_exhaustive]
pub enum FeedChange<E: Entity> {
    /// Its whole state, after a reset or an import. It replaces what you have of the entity.
    State(E),
    /// Its next event.
    Event(E::Event),
    /// It was deleted. You may have nothing of it.
    Deleted,
}

/// The error names the item that this program cannot read.
pub(crate) fn items_of<E: Entity>(entries: Vec<EncodedEntry>) -> Result<Vec<FeedItem<E>>, String> {
    let mut items = Vec::with_capacity(entries.len());
    for EncodedEntry { id, time_ms, changes } in entries {
        let time = UNIX_EPOCH + Duration::from_millis(time_ms);
        for (number, change) in changes {
            let change = match change {
                EncodedChange::State(state) => {
                    decode(&state, usize::MAX).map(FeedChange::State).map_err(|error| error.to_string())
                }
                EncodedChange::Event(event) => event_of::<E>(&event).map(FeedChange::Event),
                EncodedChange::Deleted => Ok(FeedChange::Deleted),
            };
            let change =
                change.map_err(|error| format!("number {number} of {id:?} cannot be read: {error}"))?;
            items.push(FeedItem { id: id.clone(), number, time, change });
        }
    }
    Ok(items)
}
