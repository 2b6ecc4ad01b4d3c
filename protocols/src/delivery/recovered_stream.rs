//! The stream that a durable producer recovers from its disk.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::delivery::numbers::{Sequence, StreamId};
use crate::delivery::record::Record;
use crate::protocol::Recovered;
use crate::types::StoreId;

/// A stream as the disk holds it, in the stream's numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct RecoveredStream {
    /// The stream that goes on. `None` when a new one begins.
    pub(super) stream: Option<StreamId>,
    /// How many places of the log stand before the stream's first message.
    pub(super) before: u64,
    /// Everything up to here is confirmed.
    pub(super) upto: Sequence,
    /// The size of each message after that.
    pub(super) sizes: VecDeque<usize>,
    pub(super) unconfirmed: BTreeMap<Sequence, Bytes>,
}

impl RecoveredStream {
    /// What the disk holds of a durable queue; `None` when there never was one.
    ///
    /// Behind what a repaired disk has kept, which is another store since, more numbers were given out, and consumers may know them. What is
    /// left begins a new stream then, numbered from 1 on. So that it has no gaps, what was confirmed beyond the first unconfirmed message
    /// is in it once more.
    pub(super) fn of(recovered: Recovered<Record>, own: StoreId) -> Option<Self> {
        let settled = recovered.cells.into_iter().find_map(|record| match record {
            Record::Settled { stream, upto, beyond, store, before } => {
                Some((stream, upto, beyond, store, before))
            }
            Record::Accepted { .. } => None,
        });
        let (stream, upto, mut beyond, store, mut before) = settled?;
        let is_same = store == StoreId(0) || store == own;
        if !is_same {
            let first = recovered.log.first().map_or(0, |first| first.previous().0);
            (before, beyond) = (upto.0.max(first), Vec::new());
        }
        let is_settled = |place: Sequence| {
            let run = beyond.partition_point(|&(_, last)| last < place.0);
            beyond.get(run).is_some_and(|&(first, _)| first <= place.0)
        };
        let mut kept = Self {
            stream: is_same.then_some(stream),
            before,
            upto: Sequence(upto.0.saturating_sub(before)),
            ..Self::default()
        };
        for record in recovered.log.into_whole() {
            let Record::Accepted { sequence: place, payload } = record else { continue };
            if place <= upto {
                continue;
            }
            kept.sizes.push_back(payload.len());
            if !is_settled(place) {
                kept.unconfirmed.insert(Sequence(place.0 - before), payload);
            }
        }
        Some(kept)
    }
}
