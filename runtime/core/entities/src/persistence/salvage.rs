//! Reads what is readable of a damaged shard, and lists the rest. It never gives a value that a damaged block may have replaced.

use std::io;
use std::ops::ControlFlow;

use parking_lot::Mutex;

use crate::persistence::rows::keys::{RowSpace, RowSpan};
use crate::persistence::rows::scan::{RowScan, RowView, ScannedRows};
use crate::persistence::table::lookup::RecordLookup;
use crate::persistence::table::run_scan::ScanLoss;
use crate::persistence::table::view::{ScanVisitor, ScannedRecord, TableView};

/// Maximum number of losses of one shard that are listed.
const LISTED_MAX: usize = 1_000;

/// The losses of one shard so far, in words.
#[derive(Default)]
pub(crate) struct ShardSalvage(Mutex<Vec<String>>);

impl ShardSalvage {
    pub(crate) fn losses(&self) -> Vec<String> {
        self.0.lock().clone()
    }

    /// Blocks.
    pub(super) fn read_rows(&self, view: &RowView, scan: &RowScan) -> io::Result<ScannedRows> {
        view.read_readable(scan, &|RowSpan { start, end }| match (owner_of(start), owner_of(end)) {
            (first, last) if first == last => self.note(format!("rows of {first}")),
            (first, last) => self.note(format!("rows from {first} to {last}")),
        })
    }

    /// As [`TableView::scan`] of all names. Blocks.
    pub(super) fn scan_records(
        &self,
        table: &TableView,
        last: Option<&str>,
        visit: ScanVisitor<'_>,
    ) -> io::Result<Option<String>> {
        let mut visit_readable = |found: ScannedRecord<'_>| {
            let mut read = found.parts().map(drop);
            if read.is_ok() && found.has_tail() && table.is_damaged() {
                read = table.read(found.name).map(drop);
            }
            match read {
                Ok(()) => visit(found),
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    self.note(format!("the record {:?}", found.name));
                    Ok(ControlFlow::Continue(()))
                }
                Err(error) => Err(error),
            }
        };
        table.scan_readable("", last, &mut visit_readable, &mut |loss| {
            match loss {
                ScanLoss::Block(_, error) if error.kind() != io::ErrorKind::InvalidData => return Err(error),
                ScanLoss::Block(first, _) => {
                    self.note(format!("a block of records from {first:?} on, perhaps with event numbers"))
                }
                ScanLoss::Record(name) if matches!(table.lookup(name), RecordLookup::Known(_)) => {}
                ScanLoss::Record(name) => self.note(format!("the record {name:?}")),
            }
            Ok(())
        })
    }

    /// A scan in pieces meets the same damage several times.
    fn note(&self, loss: String) {
        let mut losses = self.0.lock();
        if losses.len() < LISTED_MAX && !losses.contains(&loss) {
            let is_last = losses.len() + 1 == LISTED_MAX;
            losses.push(if is_last { "more than can be listed".to_owned() } else { loss });
        }
    }
}

fn owner_of(key: &[u8]) -> String {
    RowSpace::Collections
        .split(key)
        .map_or_else(|| "an index".to_owned(), |(entity, _)| format!("{entity:?}"))
}
