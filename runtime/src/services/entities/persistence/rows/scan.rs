//! Reads a range of rows through layers of changes and the file.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::services::entities::persistence::rows::block::{RowBlock, SortedRow};
use crate::services::entities::persistence::rows::emptied_blocks::EmptiedBlocks;
use crate::services::entities::persistence::rows::file::RowFile;
use crate::services::entities::persistence::rows::keys::{RowOrder, RowSpan};
use crate::services::entities::persistence::rows::layer::RowLayer;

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
    /// All pinned rows, with a tombstone over their copies in the file.
    pub(super) pinned: Arc<RowLayer>,
    /// The changes since the last merge began.
    pub(super) active: Arc<RowLayer>,
    /// The changes before that, until a merge has succeeded.
    pub(super) merging: Arc<RowLayer>,
    pub(super) file: Option<Arc<RowFile>>,
    /// Those that scans have found.
    pub(super) emptied: Arc<EmptiedBlocks>,
}

/// Gives the block with a number.
pub(super) type BlockSource<'a> = &'a mut dyn FnMut(&RowFile, usize) -> io::Result<Arc<RowBlock>>;

/// The first rows of one layer or of the file.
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
        let mut found = ScannedRows::default();
        for (depth, layer) in layers.iter().enumerate() {
            let (span, mut run) = (self.open_span(&found), ScanRun::default());
            if let Some(newer) = touching(&layers[..depth], &span) {
                run.extend(self, &mut self.order.arrange(layer.rows(&span)), &newer);
                found = self.merged(found, run.found);
            }
        }
        found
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
    /// Scans without a cache. Blocks if there is a file.
    pub(crate) fn read(&self, newer: &[&RowLayer], scan: &RowScan) -> io::Result<ScannedRows> {
        self.scan_from(newer, scan, &mut |file, block| file.read(block).map(Arc::new))
    }

    /// The rows in a part of a pinned space.
    pub(crate) fn pinned(&self, span: &RowSpan) -> Vec<SortedRow> {
        self.pinned.rows(span).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Whether it may have rows that are not pinned.
    pub(crate) fn is_used(&self) -> bool {
        self.file.is_some() || !self.active.is_empty() || !self.merging.is_empty()
    }

    /// Whether the file's row with this key is outdated. It stays so for as long as the file is in use.
    pub(super) fn hides(&self, key: &Bytes) -> bool {
        self.active.hides(key) || self.merging.hides(key)
    }

    /// `newer` are uncommitted changes, the newest first.
    pub(super) fn scan_from(
        &self,
        newer: &[&RowLayer],
        scan: &RowScan,
        source: BlockSource<'_>,
    ) -> io::Result<ScannedRows> {
        let own = [&*self.pinned, &*self.active, &*self.merging];
        let layers = Vec::from_iter(newer.iter().copied().chain(own).filter(|layer| !layer.is_empty()));
        let found = scan.in_layers(&layers);
        let (span, mut run) = (scan.open_span(&found), ScanRun::default());
        let Some((file, layers)) = self.file.as_ref().zip(touching(&layers, &span)) else { return Ok(found) };
        for number in self.emptied.skip(file.blocks_in(&span), scan.order) {
            let Some(newer) = touching(&layers, &file.span_of(number).within(&span)) else { continue };
            let block = source(file, number)?;
            let rows = block.rows_in(&span).iter().map(|(key, value)| (key, value));
            run.extend(scan, &mut scan.order.arrange(rows), &newer);
            if run.found.is_full {
                break;
            }
        }
        Ok(scan.merged(found, run.found))
    }
}

impl ScanRun {
    fn extend(
        &mut self,
        scan: &RowScan,
        rows: &mut dyn Iterator<Item = (&Bytes, &Bytes)>,
        newer: &[&RowLayer],
    ) {
        for (key, value) in rows.filter(|(key, _)| !newer.iter().any(|layer| layer.hides(key))) {
            self.push(scan, (key.clone(), value.clone()));
            if self.found.is_full {
                break;
            }
        }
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
