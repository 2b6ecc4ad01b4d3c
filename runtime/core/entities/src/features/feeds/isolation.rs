//! Finds the item of a feed at which a projection fails, hangs or aborts, and leaves out the items that an operator has skipped.

use std::sync::Arc;

use crate::features::feeds::offset::FeedOffset;
use crate::features::feeds::reader::{EncodedBatch, FeedFailure, FeedReader};
use crate::limits::quarantine::list::SetAsideState;
use crate::limits::quarantine::work::{UserWork, WorkSort};
use crate::messages::feeds::{EncodedChange, EncodedEntry};

/// Chooses the size of one projection's batches in one shard.
pub(super) struct BatchSize {
    /// Maximum number of entries. It doubles with each success.
    most: usize,
    /// How many of the next entries go alone.
    singles: usize,
    /// How many batches in a row have failed.
    failures: u32,
}

impl BatchSize {
    pub(super) const fn new() -> Self {
        Self { most: usize::MAX, singles: 0, failures: 0 }
    }

    pub(super) const fn succeeded(&mut self) {
        *self =
            Self { most: self.most.saturating_mul(2), singles: self.singles.saturating_sub(1), failures: 0 };
    }

    /// Whether more entries would have fitted into a batch of this many.
    pub(super) const fn has_room_beyond(&self, entries: usize) -> bool {
        entries < self.most
    }

    pub(super) const fn failed(&mut self) {
        self.failures = self.failures.saturating_add(1);
        if self.failures > 1 {
            self.most = 1;
        }
    }

    /// The next batch. An entry that is listed comes alone, and so does each entry of a batch that is.
    pub(super) async fn read(
        &mut self,
        reader: &Arc<FeedReader>,
        projection: &str,
        after: Option<&FeedOffset>,
    ) -> Result<EncodedBatch, FeedFailure> {
        let mut batch = reader.read_at_most(after, if self.singles > 0 { 1 } else { self.most }).await?;
        if reader.quarantine.is_empty() {
            return Ok(batch);
        }
        let state_of = |entry: &EncodedEntry, sort| {
            reader.quarantine.state_of(&reader.name_of(&entry.id), UserWork { sort, label: projection })
        };
        let is_listed =
            |entry| state_of(entry, item_of(entry)).or(state_of(entry, WorkSort::Batch)).is_some();
        if batch.entries.len() > 1 && batch.entries.iter().any(is_listed) {
            self.singles = batch.entries.len();
            batch = reader.read_at_most(after, 1).await?;
        }
        if let Some(entry) =
            batch.entries.pop_if(|it| state_of(it, item_of(it)) == Some(SetAsideState::Skipped))
        {
            let (node, entity) = (reader.system.name(), reader.name_of(&entry.id));
            tracing::warn!(%node, projection, entity, "a projection skips an item, as an operator has asked");
        }
        Ok(batch)
    }
}

/// The id of the entity and the work under which a batch runs.
pub(super) fn work_of(batch: &EncodedBatch) -> (&str, WorkSort) {
    match batch.entries.as_slice() {
        [] => ("", WorkSort::Offset),
        [only] => (&only.id, item_of(only)),
        [first, ..] => (&first.id, WorkSort::Batch),
    }
}

/// Event numbers begin again after a deletion, so the checksum covers the events and their time.
///
/// A state has none: each copy may encode its maps in another order.
fn item_of(entry: &EncodedEntry) -> WorkSort {
    let checksum = entry.changes.iter().fold(0, |sum, (_, change)| match change {
        EncodedChange::State(_) => sum,
        EncodedChange::Event(event) => crc32c::crc32c_append(sum ^ entry.time_ms as u32, event),
        EncodedChange::Deleted => sum ^ entry.time_ms as u32,
    });
    WorkSort::Item(entry.changes.last().map_or(0, |(number, _)| *number), checksum)
}
