//! The blocks of a file whose rows are all outdated. Scans skip them, or each read of a queue would visit all that it has consumed.

use std::ops::Range;

use crate::services::entities::persistence::rows::keys::RowOrder;

/// Ascending ranges of their numbers, with gaps in between.
#[derive(Clone, Default)]
pub(super) struct EmptiedBlocks(Vec<Range<usize>>);

impl EmptiedBlocks {
    pub(super) fn insert(&mut self, block: usize) {
        let first = self.0.partition_point(|run| run.end < block);
        let adjacent = self.0.drain(first..self.0.partition_point(|run| run.start <= block + 1));
        let joined =
            adjacent.fold(block..block + 1, |all, run| all.start.min(run.start)..all.end.max(run.end));
        self.0.insert(first, joined);
    }

    /// The other blocks of a range.
    pub(super) fn skip(&self, mut blocks: Range<usize>, order: RowOrder) -> impl Iterator<Item = usize> {
        std::iter::from_fn(move || match order {
            RowOrder::Ascending => {
                blocks.start = self.run_of(blocks.start).map_or(blocks.start, |run| run.end);
                blocks.next()
            }
            RowOrder::Descending => {
                blocks.end = self.run_of(blocks.end.checked_sub(1)?).map_or(blocks.end, |run| run.start);
                blocks.next_back()
            }
        })
    }

    fn run_of(&self, block: usize) -> Option<&Range<usize>> {
        self.0.get(self.0.partition_point(|run| run.end <= block)).filter(|run| run.start <= block)
    }
}
