//! The records of a causal replica, and their keys. A crash leaves a prefix of the writes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::protocol::{Place, Placed};
use crate::store::causal::config::Config;
use crate::store::version::{Actor, Dot, Sibling, Stamp, VersionVector};

/// The key of the [`CollectedTombstones`]. The inventory begins after it, also in release 0.2.0.
pub(super) const COLLECTED: Bytes = Bytes::from_static(b"b");
/// The key of the checkpoint.
pub(super) const CHECKPOINT: Bytes = Bytes::from_static(b"c");
/// The first byte of the key of an entry of the log.
pub(super) const LOG: u8 = b'l';
/// The first byte of the key of a received page.
pub(super) const PAGE: u8 = b'p';
/// The first byte of the key of a mark.
pub(super) const MARK: u8 = b't';
/// The first byte of the key of a user's key.
pub(super) const VALUES: u8 = b'v';

/// What a record counts for besides its key and values. It bounds the number of small records.
pub(super) const OVERHEAD_BYTES: usize = 128;
/// Maximum size of a page, which has to fit into a record.
pub(super) const PAGE_BYTES_MAX: usize = 15 << 20;

/// One record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CausalRecord {
    /// The state that the log continues.
    Checkpoint(ReplicaCheckpoint),
    /// An entry of the log.
    Update(Update),
    /// A page of a snapshot that is not merged yet.
    Page(SnapshotPage),
    /// The key has a tombstone.
    Mark,
    /// The siblings of a key, ascending by dot.
    Values(Vec<Sibling>),
    /// What is left of the removed tombstones.
    Collected(CollectedTombstones),
}

/// Upper bounds of the tombstones that a replica has removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectedTombstones {
    pub(super) dots: VersionVector,
    pub(super) stamp: Stamp,
}

/// The digest of the next `limit` keys of a replica that has applied `clock`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageDigest {
    pub(super) round: u64,
    pub(super) clock: VersionVector,
    pub(super) after: Option<Bytes>,
    pub(super) limit: usize,
    pub(super) digest: u32,
}

/// The state of a replica besides its keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaCheckpoint {
    pub(super) actor: Actor,
    pub(super) applied: VersionVector,
    pub(super) stamp: Stamp,
    pub(super) floor: VersionVector,
    /// The index of the first entry of the log.
    pub(super) first: u64,
    /// The clock of a snapshot that was received whole and is being merged.
    pub(super) merging: Option<VersionVector>,
}

/// One write, as all replicas apply it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    pub(super) dot: Dot,
    pub(super) key: Bytes,
    pub(super) replaces: Vec<Dot>,
    /// The stamp and value of the sibling that it adds, if any. No value is a tombstone.
    pub(super) adds: Option<(Stamp, Option<Bytes>)>,
}

/// All keys of a snapshot within a range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPage {
    pub(super) entries: Vec<(Bytes, Vec<Sibling>)>,
    /// The last key of the range; `None` in the last page.
    pub(super) until: Option<Bytes>,
    /// Only in messages, so that release 0.2.0 can read a stored page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) collected: Option<CollectedTombstones>,
}

impl Placed for CausalRecord {
    /// Never asked for: all records are kept by key.
    fn place(&self) -> Place {
        Place::Cell(0)
    }
}

impl Update {
    pub(super) fn bytes(&self) -> usize {
        let value = self.adds.as_ref().and_then(|(_, value)| value.as_ref());
        OVERHEAD_BYTES + self.key.len() + 16 * self.replaces.len() + value.map_or(0, Bytes::len)
    }

    pub(super) fn is_valid(&self) -> bool {
        self.key.len() <= Config::KEY_BYTES_MAX && self.bytes() <= 2 * Config::VALUE_BYTES_MAX
    }
}

impl SnapshotPage {
    /// Whether the keys ascend within the range, and the page fits on the disk.
    pub(super) fn is_valid(&self, after: Option<&Bytes>) -> bool {
        let keys = || self.entries.iter().map(|(key, _)| key);
        let ends_after = |until: &Bytes| after < Some(until) && keys().all(|key| key <= until);
        after.into_iter().chain(keys()).is_sorted_by(|one, next| one < next)
            && self.until.as_ref().is_none_or(ends_after)
            && keys().all(|key| key.len() <= Config::KEY_BYTES_MAX)
            && self.bytes() <= PAGE_BYTES_MAX
    }

    pub(super) fn bytes(&self) -> usize {
        self.entries.iter().map(|(key, siblings)| bytes_of(key, siblings)).sum()
    }
}

/// The sibling that last-writer-wins shows.
pub(super) fn winner<'a>(siblings: impl IntoIterator<Item = &'a Sibling>) -> Option<&'a Sibling> {
    siblings.into_iter().max_by_key(|sibling| (sibling.stamp, sibling.dot))
}

/// The approximate size of a key with its siblings.
pub(super) fn bytes_of(key: &[u8], siblings: &[Sibling]) -> usize {
    let values = siblings.iter().map(|sibling| 32 + sibling.value.as_ref().map_or(0, Bytes::len));
    OVERHEAD_BYTES + key.len() + values.sum::<usize>()
}

/// The key of the record of one kind for a user's key. It sorts after the kind's byte alone, also for the empty key.
pub(super) fn stored_key(kind: u8, key: &[u8]) -> Bytes {
    [&[kind, b'/'], key].concat().into()
}

/// Where a listing of one kind continues.
pub(super) fn listing_start(kind: u8, after: Option<&Bytes>) -> Bytes {
    after.map_or_else(|| vec![kind].into(), |key| stored_key(kind, key))
}

/// The users' keys of one kind at the beginning of a listing.
pub(super) fn listed_keys(kind: u8, keys: &[Bytes]) -> Vec<Bytes> {
    keys.iter().take_while(|key| key.starts_with(&[kind, b'/'])).map(|key| key.slice(2..)).collect()
}

/// The key of a received page.
pub(super) fn page_key(number: u64) -> Bytes {
    stored_key(PAGE, &number.to_be_bytes())
}
