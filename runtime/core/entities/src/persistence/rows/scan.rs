//! Reads a range of rows through layers of changes and the runs.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::layer_walk::LayerWalk;
use crate::persistence::rows::runs::{BlockSource, ReadableBlocks, RowRun, RowRuns, RunWalk, UncachedBlocks};

/// A scan ends with the row that reaches a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RowScan {
    pub(crate) span: RowSpan,
    pub(crate) order: RowOrder,
    pub(crate) rows_max: usize,
    /// Of keys and values.
    pub(crate) bytes_max: usize,
}

#[derive(Debug, Default)]
pub(crate) struct ScannedRows {
    pub(crate) rows: Vec<SortedRow>,
    /// Whether a limit was reached, so that more rows may follow.
    pub(crate) is_full: bool,
}

/// The committed rows of a shard. A clone stays as it is while they change, and can be read on another thread.
#[derive(Clone, Default)]
pub(crate) struct RowView {
    /// All pinned rows, with a tombstone over their copies in the runs.
    pub(super) pinned: Arc<RowLayer>,
    /// The changes since the last flush began.
    pub(super) active: Arc<RowLayer>,
    /// The changes before that, until a flush has succeeded.
    pub(super) merging: Arc<RowLayer>,
    pub(super) stored: Option<Arc<RowRuns>>,
    /// Tombstones where scans have found all stored rows outdated. Otherwise each read of a queue would visit all that it has consumed.
    pub(super) gaps: Arc<RowLayer>,
}

/// The first rows of one layer or of the runs.
#[derive(Default)]
struct ScanRun {
    found: ScannedRows,
    bytes: usize,
}

impl RowScan {
    pub(crate) const fn all(span: RowSpan) -> Self {
        Self { span, order: RowOrder::Ascending, rows_max: usize::MAX, bytes_max: usize::MAX }
    }

    pub(crate) fn of_key(key: &[u8]) -> Self {
        Self { rows_max: 1, ..Self::all(RowSpan::of_key(key)) }
    }

    /// Scans layers without a file, the newest first.
    pub(crate) fn in_layers(&self, layers: &[&RowLayer]) -> ScannedRows {
        let (mut rows, mut run) = (LayerWalk::new(layers, &self.span, self.order), ScanRun::default());
        let _ = rows.try_for_each(|(key, value)| {
            run.push(self, (key.clone(), value.clone()));
            run.flow()
        });
        run.found
    }

    /// The result of a scan of one key.
    pub(super) fn only_row(&self, value: Option<Bytes>) -> ScannedRows {
        let mut run = ScanRun::default();
        value.into_iter().for_each(|value| run.push(self, (self.span.start.clone(), value)));
        run.found
    }

    /// The keys that could still get into the result.
    fn open_span(&self, found: &ScannedRows) -> RowSpan {
        match found.rows.last().filter(|_| found.is_full) {
            Some((last, _)) => self.span.clone().after(last, self.order.reversed()),
            None => self.span.clone(),
        }
    }

    /// The two have no key in common.
    fn merged(&self, one: ScannedRows, other: ScannedRows) -> ScannedRows {
        if one.rows.is_empty() || other.rows.is_empty() {
            return if one.rows.is_empty() { other } else { one };
        }
        let (mut one, mut other) = (one.rows.into_iter().peekable(), other.rows.into_iter().peekable());
        let (mut run, is_ascending) = (ScanRun::default(), self.order == RowOrder::Ascending);
        while !run.found.is_full {
            debug_assert!(
                one.peek().zip(other.peek()).is_none_or(|(own, theirs)| own.0 != theirs.0),
                "a newer row hides an older one"
            );
            let first =
                one.next_if(|own| other.peek().is_none_or(|theirs| (own.0 < theirs.0) == is_ascending));
            let Some(row) = first.or_else(|| other.next()) else { break };
            run.push(self, row);
        }
        run.found
    }
}

impl RowView {
    pub(crate) fn of_runs(stored: Option<Arc<RowRuns>>) -> Self {
        Self { stored, ..Self::default() }
    }

    /// The changes that a flush has just frozen, and the pinned rows.
    pub(crate) fn frozen_changes(&self) -> Self {
        Self { pinned: self.pinned.clone(), merging: self.merging.clone(), ..Self::default() }
    }

    /// Scans without a cache. Blocks if there are runs.
    pub(crate) fn read(&self, newer: &[&RowLayer], scan: &RowScan) -> io::Result<ScannedRows> {
        self.scan_from(newer, scan, &mut UncachedBlocks)
    }

    /// Gives `visit` the keys of a span without copying them, until it breaks. Blocks if there are runs.
    pub(crate) fn visit_keys(
        &self,
        span: &RowSpan,
        order: RowOrder,
        visit: &mut dyn FnMut(&Bytes) -> ControlFlow<()>,
    ) -> io::Result<()> {
        let own = [&*self.pinned, &*self.active, &*self.merging];
        let mut in_memory = LayerWalk::new(&own, span, order).map(|(key, _)| key).peekable();
        let mut flow = ControlFlow::Continue(());
        let mut visit_stored = |stored: &Bytes, value: Option<Bytes>| {
            let earlier = std::iter::from_fn(|| in_memory.next_if(|key| order.compare(key, stored).is_lt()));
            flow = earlier.chain(value.map(|_| stored)).try_for_each(&mut *visit);
            flow
        };
        let committed = &[own[0], own[1], own[2], &*self.gaps];
        RunWalk { runs: self.runs(), order, committed, staged: &[], visit: &mut visit_stored }
            .run(span.clone(), &mut UncachedBlocks)?;
        if flow.is_continue() {
            let _ = in_memory.try_for_each(visit);
        }
        Ok(())
    }

    /// The same as [`RowView::read`] without damaged blocks. `on_loss` gets the keys among which rows are left out.
    pub(crate) fn read_readable(
        &self,
        scan: &RowScan,
        on_loss: &dyn Fn(&RowSpan),
    ) -> io::Result<ScannedRows> {
        self.scan_from(&[], scan, &mut ReadableBlocks { on_loss })
    }

    /// A scan in the form of a run of changes, with the tombstones of single keys. It is for an ascending scan of runs or of frozen changes.
    pub(crate) fn read_changes(&self, scan: &RowScan) -> io::Result<ScannedRows> {
        let marked = |value: Bytes| Bytes::from([&[1_u8][..], &value[..]].concat());
        let (mut put, mut others) = (scan.in_layers(&[&*self.pinned, &*self.merging]), ScanRun::default());
        put.rows.iter_mut().for_each(|(_, value)| *value = marked(std::mem::take(value)));
        let span = scan.open_span(&put);
        let mut visit = |key: &Bytes, value: Option<Bytes>| {
            others.push(scan, (key.clone(), value.map(marked).unwrap_or_default()));
            others.flow()
        };
        let _ = self.merging.removed_keys(&span).try_for_each(|key| visit(key, None));
        let walk =
            RunWalk { runs: self.runs(), order: scan.order, committed: &[], staged: &[], visit: &mut visit };
        walk.run(span, &mut UncachedBlocks)?;
        Ok(scan.merged(put, others.found))
    }

    /// The tombstones that [`RowView::read_changes`] leaves out.
    pub(crate) fn removed_spans(&self) -> Vec<RowSpan> {
        let mut all = RowLayer::default();
        for layer in self.runs().iter().map(|run| &run.file.cleared).chain([&*self.pinned, &*self.merging]) {
            layer.removed_spans().for_each(|span| all.remove(span));
        }
        all.removed_spans().collect()
    }

    /// The newest first.
    pub(super) fn runs(&self) -> &[RowRun] {
        self.stored.as_ref().map_or(&[][..], |runs| &runs.0[..])
    }

    /// The rows in a part of a pinned space.
    pub(crate) fn pinned(&self, span: &RowSpan) -> Vec<SortedRow> {
        self.pinned.rows(span).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Whether it may have rows that are not pinned.
    pub(crate) fn is_used(&self) -> bool {
        self.stored.is_some() || !self.active.is_empty() || !self.merging.is_empty()
    }

    /// Whether the stored rows with this key are outdated. They stay so.
    pub(super) fn hides(&self, key: &Bytes) -> bool {
        self.active.hides(key) || self.merging.hides(key)
    }

    /// `newer` are uncommitted changes, the newest first.
    pub(super) fn scan_from(
        &self,
        newer: &[&RowLayer],
        scan: &RowScan,
        source: &mut dyn BlockSource,
    ) -> io::Result<ScannedRows> {
        let own = [&*self.pinned, &*self.active, &*self.merging];
        let layers = Vec::from_iter(newer.iter().copied().chain(own).filter(|layer| !layer.is_empty()));
        let found = scan.in_layers(&layers);
        let (span, mut run) = (scan.open_span(&found), ScanRun::default());
        if self.stored.is_none() {
            return Ok(found);
        }
        let committed = touching(&[own[0], own[1], own[2], &*self.gaps], &span);
        let Some((committed, staged)) = committed.zip(touching(newer, &span)) else { return Ok(found) };
        let mut visit = |key: &Bytes, value: Option<Bytes>| {
            value.into_iter().for_each(|value| run.push(scan, (key.clone(), value)));
            run.flow()
        };
        RunWalk {
            runs: self.runs(),
            order: scan.order,
            committed: &committed,
            staged: &staged,
            visit: &mut visit,
        }
        .run(span, source)?;
        Ok(scan.merged(found, run.found))
    }
}

impl ScanRun {
    const fn flow(&self) -> ControlFlow<()> {
        if self.found.is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn push(&mut self, scan: &RowScan, row: SortedRow) {
        debug_assert!(!self.found.is_full, "a scan ends with the row that reaches a limit");
        self.bytes += row.0.len() + row.1.len();
        self.found.rows.push(row);
        self.found.is_full = self.found.rows.len() >= scan.rows_max || self.bytes >= scan.bytes_max;
    }
}

/// The layers that hide some of these keys. `None` if no key is left.
fn touching<'a>(layers: &[&'a RowLayer], span: &RowSpan) -> Option<Vec<&'a RowLayer>> {
    let is_open = !span.is_empty() && !layers.iter().any(|layer| layer.covers(span));
    is_open.then(|| layers.iter().copied().filter(|layer| layer.touches(span)).collect())
}
