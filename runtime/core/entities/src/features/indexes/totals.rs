//! Counts and adds up the entries of one shard, by group. It reads one frozen view, so the totals are a snapshot.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::messages::index_error::IndexError;
use crate::messages::indexes::{GroupTotal, Grouping, NO_SUM};
use crate::naming::keys::parts::{integer_in, parts_of};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::scan::{RowScan, RowView, ScannedRows};

/// A total of up to so many entries is read under the shard's lock, and needs no frozen view.
const CACHED_ROWS_MAX: usize = 512;
/// Maximum number of entries in one step on the thread that reads the disk. Other reads go between two steps.
const STEP_ROWS_MAX: usize = 8_192;

/// The totals so far, and the spans that are left.
#[derive(Clone)]
pub(super) struct TotalsScan {
    /// The last one is read first.
    pub(super) spans: Vec<RowSpan>,
    pub(super) order: RowOrder,
    /// Where the key begins in a row, and where the query's prefix ends.
    pub(super) key_start: usize,
    pub(super) prefix_bytes: usize,
    pub(super) grouping: Grouping,
    pub(super) groups_max: usize,
    pub(super) groups: Vec<GroupTotal>,
}

/// A scan with the rows of its moment.
pub(super) struct FrozenTotals(TotalsScan, RowView);

impl TotalsScan {
    /// Gives the groups at once if memory has their few entries.
    pub(super) fn begin(
        self,
        journal: &mut Journal,
    ) -> Result<Result<Vec<GroupTotal>, IndexError>, Box<FrozenTotals>> {
        let mut cached = self.clone();
        while let Some(scan) = cached.next_scan(CACHED_ROWS_MAX) {
            let Some(scanned) = journal.rows().scan(&scan).ok().filter(|it| !it.is_full) else {
                return Err(Box::new(FrozenTotals(self, journal.row_view().clone())));
            };
            if let Err(error) = cached.add(scanned) {
                return Ok(Err(error));
            }
        }
        Ok(Ok(cached.groups))
    }

    fn next_scan(&self, rows_max: usize) -> Option<RowScan> {
        Some(RowScan { order: self.order, rows_max, ..RowScan::all(self.spans.last()?.clone()) })
    }

    /// Takes the result of the next scan.
    fn add(&mut self, ScannedRows { rows, is_full }: ScannedRows) -> Result<(), IndexError> {
        let span = self.spans.pop().expect("a scan has a span");
        self.spans.extend(rows.last().filter(|_| is_full).map(|(last, _)| span.after(last, self.order)));
        for (row, _) in &rows {
            if self.add_entry(row)?.is_break() {
                self.spans.clear();
                break;
            }
        }
        Ok(())
    }

    /// Breaks at the first entry beyond the last wanted group.
    fn add_entry(&mut self, row: &[u8]) -> Result<ControlFlow<()>, IndexError> {
        let rest = &row[self.prefix_bytes..];
        let key = &rest[..parts_of(rest).take(self.grouping.parts as usize).map(<[u8]>::len).sum()];
        if self.groups.last().is_none_or(|group| group.key != key) {
            if self.groups.len() == self.groups_max {
                return Ok(ControlFlow::Break(()));
            }
            self.groups.push(GroupTotal { key: Bytes::copy_from_slice(key), count: 0, sum: 0 });
        }
        let group = self.groups.last_mut().expect("the entry has a group");
        group.count += 1;
        if self.grouping.has_sum {
            let amount = parts_of(&row[self.key_start..]).last().and_then(integer_in);
            group.sum =
                amount.and_then(|it| group.sum.checked_add(it)).ok_or_else(|| IndexError::invalid(NO_SUM))?;
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl FrozenTotals {
    /// `None` if the disk fails.
    pub(super) async fn finish(
        mut self: Box<Self>,
        pages: &Pages,
    ) -> Option<Result<Vec<GroupTotal>, IndexError>> {
        while let Some(scan) = self.0.next_scan(STEP_ROWS_MAX) {
            let step = move || self.1.read(&[], &scan).map(|scanned| self.0.add(scanned).map(|()| self));
            self = match pages.on_reader(step).await?.ok()? {
                Ok(rest) => rest,
                Err(error) => return Some(Err(error)),
            };
        }
        Some(Ok(self.0.groups))
    }
}
