//! The last reported state of another replica, and the transfers to and from it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::store::causal::record::{CollectedTombstones, PageDigest, SnapshotPage, Update};
use crate::store::version::{Actor, Dot, Sibling, Stamp, VersionVector};
use crate::types::{NodeId, WriteId};

/// After this many intervals without an answer, a replica counts as unreachable and a transfer ends.
pub(super) const SILENCE_TICKS: u64 = 30;
/// Replicas that agree compare their vectors once in this many intervals.
pub(super) const IDLE_TICKS: u64 = SILENCE_TICKS / 3;
/// After this many intervals without an answer, a request to another replica is sent again.
pub(super) const RETRY_TICKS: u64 = 5;

/// A member, or a replica that is not among this node's members and reports all the same.
#[derive(Clone, Debug, Default)]
pub(super) struct OtherReplica {
    pub(super) clock: VersionVector,
    pub(super) floor: VersionVector,
    /// Its clock at the last tick. Pushes have had their time to bring these writes.
    pub(super) earlier: VersionVector,
    /// Its clock at the tick before: this node pulls what it lacks of that.
    pub(super) due: VersionVector,
    /// Its first report since this node started.
    pub(super) first: Option<VersionVector>,
    /// The tick of its last report.
    pub(super) heard: Option<u64>,
    pub(super) is_link_down: bool,
    /// The actor of its last push.
    pub(super) actor: Option<Actor>,
    /// The last of this node's rounds that it answered.
    pub(super) answered: u64,
    /// The last of its rounds.
    pub(super) asked: u64,
    pub(super) is_owed_report: bool,
    pub(super) batch: Option<OutgoingBatch>,
    /// A late write in its log. Only a snapshot gets past it.
    pub(super) late: Option<Dot>,
    /// Its comparison that is not answered yet.
    pub(super) question: Option<PageDigest>,
}

/// The answer to a pull, while its writes are read from the log.
#[derive(Clone, Debug)]
pub(super) struct OutgoingBatch {
    pub(super) after: VersionVector,
    pub(super) updates: Vec<Option<Update>>,
    pub(super) unread: usize,
}

/// What a snapshot is read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SnapshotReader {
    Replica(NodeId),
    Client(u64),
    /// One page for this node's comparison.
    Question,
    /// One page for the comparison of another replica.
    Answer(NodeId),
}

/// A snapshot that is read page by page.
#[derive(Clone, Debug)]
pub(super) struct OutgoingSnapshot {
    pub(super) transfer: u64,
    /// Identifies the snapshot in tasks and disk reads. `transfer` cannot, because a transfer may begin again while tasks are queued.
    pub(super) number: u64,
    pub(super) clock: VersionVector,
    pub(super) stamp: Stamp,
    pub(super) collected: CollectedTombstones,
    /// The snapshot is on the disk once this write is.
    pub(super) write: WriteId,
    /// The receiver has all keys up to this one.
    pub(super) cursor: Option<Bytes>,
    /// What the snapshot has of the later keys that have changed since.
    pub(super) originals: BTreeMap<Bytes, Vec<Sibling>>,
    pub(super) original_bytes: usize,
    /// The page that is being read, and its size.
    pub(super) page: Option<(SnapshotPage, usize)>,
    pub(super) is_page_wanted: bool,
    /// A complete page that a client has yet to take.
    pub(super) finished: Option<SnapshotPage>,
    /// How many keys to list for the next page.
    pub(super) page_keys: usize,
    /// The tick of the last request.
    pub(super) asked: u64,
}

/// A snapshot that this replica copies to its disk. Nothing of it is visible before it is whole.
#[derive(Clone, Debug)]
pub(super) struct IncomingSnapshot {
    pub(super) source: NodeId,
    pub(super) transfer: u64,
    /// Known from the first page on.
    pub(super) clock: Option<VersionVector>,
    pub(super) cursor: Option<Bytes>,
    /// The tick of the last page.
    pub(super) advanced: u64,
}

/// A whole snapshot that is being merged. Requests and other replicas' writes wait meanwhile.
#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotMerge {
    pub(super) clock: VersionVector,
    pub(super) next_page: u64,
    /// What is left of the present page.
    pub(super) page: Option<SnapshotPage>,
    /// All keys up to this one are merged or queued.
    pub(super) cursor: Option<Bytes>,
    pub(super) is_reading: bool,
    pub(super) has_ended: bool,
    /// Set during a first pass, which changes nothing.
    pub(super) check: Option<MergeCheck>,
}

/// The search for late writes before a merge.
#[derive(Clone, Debug, Default)]
pub(super) struct MergeCheck {
    /// The tombstones that the snapshot's source has removed.
    pub(super) collected: CollectedTombstones,
    pub(super) is_own_late: bool,
    pub(super) is_source_late: bool,
}

/// The pass through all keys that compares their values with one member.
#[derive(Clone, Debug, Default)]
pub(super) struct ValueComparison {
    pub(super) passes: usize,
    pub(super) cursor: Option<Bytes>,
    pub(super) page_keys: usize,
    /// The tick of the next page.
    pub(super) due: u64,
    /// The member and the round of the question that is not answered yet.
    pub(super) asked: Option<(NodeId, u64)>,
    /// The keys that were written since the question. `None` if any may have been.
    pub(super) written: Option<BTreeSet<Bytes>>,
}

impl OtherReplica {
    pub(super) fn is_alive(&self, tick: u64) -> bool {
        self.heard.is_some_and(|heard| tick < heard + SILENCE_TICKS)
    }
}
