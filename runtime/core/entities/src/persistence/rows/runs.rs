//! Reads the rows of several runs as one sequence, in which the newest row of a key counts.
//!
//! It goes through windows of keys, each of which needs at most one block of each run.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::persistence::rows::block::{RowBlock, SortedRow};
use crate::persistence::rows::file::RowFile;
use crate::persistence::rows::keys::{RowOrder, RowSpan, is_one_key};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::layer_walk::LayerWalk;

/// The runs that have rows, the newest first. A flush or a merge makes a new value.
pub(crate) struct RowRuns(pub(super) Vec<RowRun>);

pub(super) struct RowRun {
    pub(super) file: Arc<RowFile>,
    /// The key of its first block in the shard's cache.
    pub(super) first: usize,
}

pub(super) trait BlockSource {
    fn block(&mut self, run: &RowRun, number: usize) -> io::Result<Arc<RowBlock>>;

    /// Gets the error of a block. If it succeeds, the walk goes on without that block and the older rows that it may hide.
    fn skip(&mut self, _run: &RowRun, _number: usize, error: io::Error) -> io::Result<()> {
        Err(error)
    }

    /// The walk leaves out this row, because a skipped block may replace it.
    fn note_doubt(&mut self, _key: &[u8]) {}

    /// All stored rows in `gap` are removed or replaced. The block with this key lies within it.
    fn note_gap(&mut self, _gap: &RowSpan, _key: usize) {}
}

/// Reads each block from the disk.
pub(super) struct UncachedBlocks;

/// The same, but it skips damaged blocks.
pub(super) struct ReadableBlocks<'a> {
    /// Gets the keys among which rows are left out.
    pub(super) on_loss: &'a dyn Fn(&RowSpan),
}

/// One pass through the rows that no layer hides.
pub(super) struct RunWalk<'a> {
    pub(super) runs: &'a [RowRun],
    pub(super) order: RowOrder,
    pub(super) committed: &'a [&'a RowLayer],
    pub(super) staged: &'a [&'a RowLayer],
    /// Takes a key and its value, which is `None` for a tombstone.
    pub(super) visit: &'a mut dyn FnMut(&Bytes, Option<Bytes>) -> ControlFlow<()>,
}

/// A block, with the position of its run and its number.
type OpenBlock = (usize, usize, Arc<RowBlock>);
/// The same for one that cannot be read, with its keys.
type SkippedBlock = (usize, usize, RowSpan);

impl RowRuns {
    /// `files` has the newest first. Those that were there `before` keep their keys in the cache.
    pub(crate) fn new(files: Vec<Arc<RowFile>>, before: Option<&Self>) -> Option<Arc<Self>> {
        let (before, mut runs) = (before.map_or(&[][..], |it| &it.0[..]), Vec::new());
        let mut unused = before.iter().map(RowRun::end).max().unwrap_or(0);
        for file in files {
            let first = before.iter().find(|it| Arc::ptr_eq(&it.file, &file)).map_or(unused, |it| it.first);
            let run = RowRun { file, first };
            unused = unused.max(run.end());
            runs.push(run);
        }
        (!runs.is_empty()).then(|| Arc::new(Self(runs)))
    }
}

impl RowRun {
    /// The key behind that of its last block.
    pub(super) fn end(&self) -> usize {
        self.first + self.file.block_lengths().len()
    }
}

impl BlockSource for UncachedBlocks {
    fn block(&mut self, run: &RowRun, number: usize) -> io::Result<Arc<RowBlock>> {
        run.file.read(number).map(Arc::new)
    }
}

impl BlockSource for ReadableBlocks<'_> {
    fn block(&mut self, run: &RowRun, number: usize) -> io::Result<Arc<RowBlock>> {
        UncachedBlocks.block(run, number)
    }

    fn skip(&mut self, run: &RowRun, number: usize, error: io::Error) -> io::Result<()> {
        if error.kind() != io::ErrorKind::InvalidData {
            return Err(error);
        }
        (self.on_loss)(&run.file.span_of(number));
        Ok(())
    }

    fn note_doubt(&mut self, key: &[u8]) {
        (self.on_loss)(&RowSpan::of_key(key));
    }
}

impl RunWalk<'_> {
    pub(super) fn run(mut self, mut rest: RowSpan, source: &mut dyn BlockSource) -> io::Result<()> {
        let (runs, order, is_point) = (self.runs, self.order, is_one_key(&rest.start, &rest.end));
        let (mut behind_rows, mut open) = (rest.clone(), Vec::<OpenBlock>::new());
        let mut skipped = Vec::<SkippedBlock>::new();
        loop {
            rest = self.skip_removed(rest);
            let next = self.next_blocks(&rest);
            if next.is_empty() {
                return Ok(());
            }
            let window = next.iter().fold(rest.clone(), |window, (.., span)| window.through(span, order));
            let (before, mut may_have_rows) = (std::mem::take(&mut open), false);
            for (depth, number, span) in next {
                let (run, span) = (&runs[depth], span.within(&window));
                if self.is_removed(depth, &span) || (is_point && !run.file.may_contain(number, &span.start)) {
                    continue;
                }
                if self.staged.iter().any(|layer| layer.covers(&span)) {
                    may_have_rows = true;
                    continue;
                }
                let block = match before.iter().find(|it| (it.0, it.1) == (depth, number)) {
                    Some((.., block)) => Arc::clone(block),
                    None if skipped.iter().any(|it| (it.0, it.1) == (depth, number)) => continue,
                    None => match source.block(run, number) {
                        Ok(block) => block,
                        Err(error) => {
                            source.skip(run, number, error)?;
                            skipped.retain(|it| it.0 != depth);
                            skipped.push((depth, number, run.file.span_of(number)));
                            continue;
                        }
                    },
                };
                let is_found = is_point && !block.rows_in(&span).is_empty();
                open.push((depth, number, block));
                if is_found {
                    break;
                }
            }
            let ControlFlow::Continue(has_rows) = self.visit_window((&open, &skipped), &window, source)
            else {
                return Ok(());
            };
            rest = rest.behind(&window, order);
            if has_rows || may_have_rows {
                behind_rows.clone_from(&rest);
                continue;
            }
            let gap = behind_rows.clone().through(&window, order);
            for &(depth, number, _) in &open {
                let span = runs[depth].file.span_of(number);
                if span.within(&gap) == span {
                    source.note_gap(&gap, runs[depth].first + number);
                }
            }
        }
    }

    /// Skips adjacent tombstones in any order of their layers. So a new gap changes no later window, and a repeated scan needs no other block.
    fn skip_removed(&self, mut rest: RowSpan) -> RowSpan {
        loop {
            let next =
                self.committed.iter().fold(rest.clone(), |it, layer| layer.skip_removed(it, self.order));
            if next == rest || next.is_empty() {
                return next;
            }
            rest = next;
        }
    }

    /// For each run its position, the number of its next block, and the keys that are left of that.
    fn next_blocks(&self, rest: &RowSpan) -> Vec<(usize, usize, RowSpan)> {
        let (mut rest, mut next) = (rest.clone(), Vec::new());
        for (depth, RowRun { file, .. }) in self.runs.iter().enumerate() {
            if rest.is_empty() {
                break;
            }
            if let Some(number) = self.order.arrange(file.blocks_in(&rest)).next() {
                next.push((depth, number, file.span_of(number).within(&rest)));
            }
            rest = file.cleared.skip_removed(rest, self.order);
        }
        next
    }

    fn is_removed(&self, depth: usize, span: &RowSpan) -> bool {
        span.is_empty()
            || self.committed.iter().any(|layer| layer.covers(span))
            || self.runs[..depth].iter().any(|newer| newer.file.cleared.covers(span))
    }

    /// Unless the walk ends, it gives whether the window has rows that no committed change hides.
    fn visit_window(
        &mut self,
        (open, skipped): (&[OpenBlock], &[SkippedBlock]),
        window: &RowSpan,
        source: &mut dyn BlockSource,
    ) -> ControlFlow<(), bool> {
        let (runs, is_ascending, mut has_rows) = (self.runs, self.order == RowOrder::Ascending, false);
        let mut committed = LayerWalk::new(self.committed, window, self.order);
        let mut heads = Vec::from_iter(open.iter().map(|(depth, _, block)| (*depth, block.rows_in(window))));
        loop {
            let mut first = None::<(usize, &SortedRow)>;
            for &(depth, rows) in &heads {
                if let Some((row, _)) = split_next(rows, self.order)
                    && first.is_none_or(|(_, it)| if is_ascending { row.0 < it.0 } else { row.0 > it.0 })
                {
                    first = Some((depth, row));
                }
            }
            let Some((depth, (key, stored))) = first else { return ControlFlow::Continue(has_rows) };
            for head in &mut heads {
                if let Some((_, rest)) = split_next(head.1, self.order).filter(|(row, _)| row.0 == *key) {
                    head.1 = rest;
                }
            }
            let is_cleared = runs[..depth].iter().any(|newer| newer.file.cleared.hides(key));
            if is_cleared || committed.hides(key) {
                continue;
            }
            let may_replace = |(newer, number, span): &SkippedBlock| {
                *newer < depth
                    && (&span.start..&span.end).contains(&key)
                    && runs[*newer].file.may_contain(*number, key)
            };
            if skipped.iter().any(may_replace) {
                source.note_doubt(key);
                continue;
            }
            let value = runs[depth].file.value_of(stored);
            has_rows |= value.is_some();
            if !self.staged.iter().any(|layer| layer.hides(key)) {
                (self.visit)(key, value)?;
            }
        }
    }
}

const fn split_next(rows: &[SortedRow], order: RowOrder) -> Option<(&SortedRow, &[SortedRow])> {
    match order {
        RowOrder::Ascending => rows.split_first(),
        RowOrder::Descending => rows.split_last(),
    }
}
