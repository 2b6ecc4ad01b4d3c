//! The owner's side of one feed during a tenure: decides whether the feed goes on, appends to it, and trims it.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use synod_protocols::LogIndex;
use synod_protocols::prng::Prng;
use synod_protocols::raft::Restoration;
use synod_protocols::shard::OwnershipHistory;
use synod_wire::address::stable_hash;
use synod_wire::{decode, encode_body};

use crate::features::feeds::records::FeedHead;
use crate::messages::feeds::ResetReason;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::feed_segments::{segment_name, segments_of, span_of};
use crate::persistence::journal::Journal;
use crate::persistence::table::format::SEGMENT_BYTES;

/// Minimum number of bytes that a shard keeps.
const BYTES_MIN: u64 = 1 << 10;

/// A feed with all that its owner has gathered, committed or not.
pub(crate) struct FeedTail {
    kind: String,
    /// The positions at which the segments begin.
    starts: VecDeque<u64>,
    end: u64,
    bytes: u64,
}

/// An [`OwnershipHistory`] as snapshots store it.
#[derive(Deserialize)]
struct StoredHistory(IgnoredAny, IgnoredAny, IgnoredAny, Vec<(u64, u64)>);

impl FeedTail {
    /// Takes the feed over at the start of a tenure, and gives the changes that have to precede all others.
    ///
    /// A feed that may lack events begins a new era. Its name is drawn, because two restores of one backup count the same indexes.
    pub(crate) fn open(journal: &mut Journal, kind: &str, bytes: u64, seed: u64) -> (Self, Vec<ShardChange>) {
        let (starts, end) = segments_of(journal.table(), kind);
        let mut tail =
            Self { kind: kind.to_owned(), starts: starts.into(), end, bytes: bytes.max(BYTES_MIN) };
        let (head, history) = (FeedHead::find(journal.table(), kind), journal.succession());
        let tenure = history.tenure().0;
        let reason = match head {
            None => ResetReason::Restored,
            Some(head) if Restoration::parts(LogIndex(head.tenure), LogIndex(tenure)) => {
                ResetReason::Restored
            }
            Some(head) if last_writer(history) != Some(head.tenure) => ResetReason::Interrupted,
            Some(head) => return (tail, vec![FeedHead { tenure, ..head }.store(kind)]),
        };
        let era = Prng::fork(history.owner() ^ seed, stable_hash(kind.as_bytes())).next_u64();
        let old = std::mem::replace(&mut tail.starts, [0].into());
        tail.end = 0;
        let mut changes: Vec<_> = old.into_iter().map(|it| tail.change(it, EntityAction::Delete)).collect();
        changes.push(tail.change(0, EntityAction::State(Bytes::new())));
        changes.push(FeedHead { tenure, era, reason }.store(kind));
        (tail, changes)
    }

    /// Gives the name of the segment that takes this entry.
    pub(crate) fn append(&mut self, entry: &[u8]) -> String {
        let is_open = |start: &u64| self.end - start < SEGMENT_BYTES.min(self.bytes / 4);
        let start = self.starts.back().copied().filter(is_open).unwrap_or(self.end);
        if self.starts.back() != Some(&start) {
            self.starts.push_back(start);
        }
        self.end += span_of(entry);
        segment_name(&self.kind, start)
    }

    pub(crate) const fn end(&self) -> u64 {
        self.end
    }

    /// Drops the oldest segment, if the others have enough bytes.
    pub(crate) fn trim(&mut self) -> Option<ShardChange> {
        self.starts.get(1).filter(|second| self.end - **second >= self.bytes)?;
        let oldest = self.starts.pop_front()?;
        Some(self.change(oldest, EntityAction::Delete))
    }

    fn change(&self, segment: u64, action: EntityAction) -> ShardChange {
        ShardChange::Entity { name: segment_name(&self.kind, segment), deed: action }
    }
}

/// The last ended tenure that changed something, if the history still has it. Replicas of every release keep the history.
fn last_writer(history: &OwnershipHistory) -> Option<u64> {
    let StoredHistory(_, _, _, past) = decode(&encode_body(history), usize::MAX).ok()?;
    past.into_iter().rfind(|(_, rounds)| *rounds > 0).map(|(tenure, _)| tenure)
}
