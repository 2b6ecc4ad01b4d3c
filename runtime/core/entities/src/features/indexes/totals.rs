//! Counts and adds up the entries of one shard, by group. It reads one frozen view, so the totals are a snapshot.

use std::io;
use std::ops::ControlFlow;

use bytes::Bytes;

use crate::messages::index_error::IndexError;
use crate::messages::indexes::{GroupTotal, Grouping, NO_SUM};
use crate::naming::keys::parts::{integer_in, parts_of};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::scan::{RowScan, RowView};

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
        for span in self.spans.iter().rev() {
            let scan = RowScan { order: self.order, rows_max: CACHED_ROWS_MAX, ..RowScan::all(span.clone()) };
            let Some(scanned) = journal.rows().scan(&scan).ok().filter(|it| !it.is_full) else {
                return Err(Box::new(FrozenTotals(self, journal.row_view().clone())));
            };
            if let Some(end) =
                scanned.rows.iter().try_for_each(|(row, _)| cached.add_entry(row)).break_value()
            {
                return Ok(end.map(|()| cached.groups));
            }
        }
        Ok(Ok(cached.groups))
    }

    /// Adds the next entries.
    fn step(&mut self, view: &RowView) -> io::Result<Result<(), IndexError>> {
        let Some(span) = self.spans.pop() else { return Ok(Ok(())) };
        let (order, mut count, mut result) = (self.order, 0, Ok(()));
        view.visit_keys(&span, order, &mut |row| {
            count += 1;
            match self.add_entry(row) {
                ControlFlow::Continue(()) if count < STEP_ROWS_MAX => return ControlFlow::Continue(()),
                ControlFlow::Continue(()) => self.spans.push(span.clone().after(row, order)),
                ControlFlow::Break(end) => (self.spans, result) = (Vec::new(), end),
            }
            ControlFlow::Break(())
        })?;
        Ok(result)
    }

    /// Breaks at the first entry beyond the last wanted group, and at one that cannot be added.
    fn add_entry(&mut self, row: &[u8]) -> ControlFlow<Result<(), IndexError>> {
        let rest = &row[self.prefix_bytes..];
        let key = &rest[..parts_of(rest).take(self.grouping.parts as usize).map(<[u8]>::len).sum()];
        if self.groups.last().is_none_or(|group| self.grouping.parts > 0 && group.key != key) {
            if self.groups.len() == self.groups_max {
                return ControlFlow::Break(Ok(()));
            }
            self.groups.push(GroupTotal { key: Bytes::copy_from_slice(key), count: 0, sum: 0 });
        }
        let group = self.groups.last_mut().expect("the entry has a group");
        group.count += 1;
        if self.grouping.has_sum {
            let amount = parts_of(&row[self.key_start..]).last().and_then(integer_in);
            let Some(sum) = amount.and_then(|it| group.sum.checked_add(it)) else {
                return ControlFlow::Break(Err(IndexError::invalid(NO_SUM)));
            };
            group.sum = sum;
        }
        ControlFlow::Continue(())
    }
}

impl FrozenTotals {
    /// `None` if the disk fails.
    pub(super) async fn finish(
        mut self: Box<Self>,
        pages: &Pages,
    ) -> Option<Result<Vec<GroupTotal>, IndexError>> {
        while !self.0.spans.is_empty() {
            let step = move || self.0.step(&self.1).map(|result| result.map(|()| self));
            self = match pages.on_reader(step).await?.ok()? {
                Ok(rest) => rest,
                Err(error) => return Some(Err(error)),
            };
        }
        Some(Ok(self.0.groups))
    }
}
