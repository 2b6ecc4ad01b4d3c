//! The records of a store in the keyed store, and their keys.
//!
//! A user's key is stored behind the two bytes of its Merkle leaf, of which the first is its partition. So a subtree is a range of keys.

use bytes::Bytes;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use xxhash_rust::xxh32::xxh32;

use crate::protocol::{Place, Placed};
use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::config::KEY_BYTES_MAX;
use crate::store::quorum::layout::Layout;
use crate::store::version::{Actor, Stamp, Versions};

/// One record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StoreRecord {
    /// The state of one key.
    Key(StoredKey),
    /// The state that concerns all keys, under the empty key.
    Meta(StoreMeta),
}

/// The state of one key at one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredKey {
    pub(super) versions: Versions,
    /// [`StoreMeta::since`] at the time of the write. Below [`StoreMeta::valid_since`] the record is void.
    pub(super) since: u64,
    /// It ends with the record, so that a counter is never used again after the record was lost, moved or collected.
    pub(super) own: Option<OwnActor>,
}

/// The actor under which this node numbers its writes of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OwnActor {
    pub(super) actor: Actor,
    /// The start of the machine in which it wrote last.
    pub(super) start: u64,
    /// Whether its writes are durable before they leave the node. Otherwise it ends with that start.
    pub(super) outlives_restarts: bool,
}

/// The state of a store at one node, apart from its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct StoreMeta {
    pub(super) layout: Layout,
    /// The epoch in which this node last joined.
    pub(super) since: u64,
    /// Counts the rounds of tombstone collection in this epoch.
    pub(super) generation: u64,
    /// No collected tombstone had a higher stamp.
    pub(super) floor: Stamp,
    /// Whether the disk may have values whose tombstones are gone. It then does not count as a holder.
    pub(super) is_older_copy: bool,
    /// The latest one that the node knows. A new member has none until a holder sends it one.
    #[serde(default)]
    pub(super) horizon: Option<Horizon>,
    /// The earlier `since` of the records that the node kept when it joined again.
    #[serde(default)]
    pub(super) kept_since: Option<u64>,
    /// Whether the node left the ring by a move that waited for its records.
    #[serde(default)]
    pub(super) has_handed_over: bool,
    /// The latest generation of this epoch in which a stand-in passed values of its hint on.
    #[serde(default)]
    pub(super) relayed: u64,
}

/// How far the collection of tombstones has come: an epoch, and its last generation. It outlasts moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Horizon(pub(super) u64, pub(super) u64);

/// The stored keys after `after`, up to and including `upto`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyRange {
    pub(super) after: Bytes,
    pub(super) upto: Option<Bytes>,
}

impl Placed for StoreRecord {
    /// Never asked for: all records are kept by key.
    fn place(&self) -> Place {
        Place::Cell(0)
    }
}

impl StoreMeta {
    /// The lowest `since` of a record that counts.
    pub(super) fn valid_since(&self) -> u64 {
        self.kept_since.unwrap_or(self.since)
    }
}

/// A map in every form, so that earlier releases skip the fields that they do not know.
impl Serialize for StoreMeta {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self {
            layout,
            since,
            generation,
            floor,
            is_older_copy,
            horizon,
            kept_since,
            has_handed_over,
            relayed,
        } = self;
        let mut map = serializer.serialize_map(Some(9))?;
        map.serialize_entry("layout", layout)?;
        map.serialize_entry("since", since)?;
        map.serialize_entry("generation", generation)?;
        map.serialize_entry("floor", floor)?;
        map.serialize_entry("is_older_copy", is_older_copy)?;
        map.serialize_entry("horizon", horizon)?;
        map.serialize_entry("kept_since", kept_since)?;
        map.serialize_entry("has_handed_over", has_handed_over)?;
        map.serialize_entry("relayed", relayed)?;
        map.end()
    }
}

impl KeyPosition {
    /// The position of a user's key, if the key is valid.
    pub(super) fn of(key: &[u8]) -> Option<Self> {
        let leaf = (xxh32(key, 0) >> 16) as u16;
        (1..=KEY_BYTES_MAX).contains(&key.len()).then(|| Self([&leaf.to_be_bytes(), key].concat().into()))
    }

    pub(super) fn leaf(&self) -> u16 {
        self.0.first_chunk().map_or(0, |leaf| u16::from_be_bytes(*leaf))
    }

    pub(super) fn partition(&self) -> u8 {
        (self.leaf() >> 8) as u8
    }
}

impl KeyRange {
    /// The keys of `count` leaves.
    pub(super) fn of_leaves(first: u16, count: u16) -> Self {
        let bound = |leaf: u16| Bytes::copy_from_slice(&leaf.to_be_bytes());
        Self { after: bound(first), upto: first.checked_add(count).map(bound) }
    }

    pub(super) fn of_partition(partition: u8) -> Self {
        Self::of_leaves(u16::from(partition) << 8, 256)
    }
}
