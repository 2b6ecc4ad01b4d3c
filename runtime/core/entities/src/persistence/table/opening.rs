//! Makes the table of a snapshot, or of runs.

use std::io::{self, BufRead};

use crate::persistence::framing::{invalid, read_number};
use crate::persistence::record::EntityRecord;
use crate::persistence::table::format::{NO_PARTS, RecordEffect, TableRow};
use crate::persistence::table::record_table::RecordTable;
use crate::persistence::table::runs::TableRuns;
use crate::persistence::table::view::TableView;

impl RecordTable {
    /// Reads the count and the records of a whole snapshot into memory.
    pub(crate) fn load(reader: &mut dyn BufRead) -> io::Result<Self> {
        let (mut table, count) = (Self::default(), read_number(reader)?);
        TableRow::read_each(reader, count, &mut |row, _| table.put_row(row))?;
        Ok(table)
    }

    /// Reads only the pinned records, which the newest run names. Blocks.
    pub(crate) fn open(runs: TableRuns) -> io::Result<Self> {
        let mut table = Self::default();
        runs.newest().read_pinned(&mut |row| match row.effect {
            RecordEffect::Append => table.put_segment(&runs, row.name),
            RecordEffect::Put | RecordEffect::Remove => table.put_row(row),
        })?;
        runs.newest().segments().try_for_each(|(name, _)| table.put_segment(&runs, name))?;
        table.leave_rest_in(runs);
        Ok(table)
    }

    fn put_row(&mut self, row: TableRow<'_>) -> io::Result<()> {
        if row.effect != RecordEffect::Put {
            return Err(invalid("a change among whole records"));
        }
        row.record().map(|record| self.put(row.name, record, row.expiry))
    }

    fn put_segment(&mut self, runs: &TableRuns, name: &str) -> io::Result<()> {
        match runs.segment(name) {
            Some(record) => self.put(name, record, None),
            None if runs.files[0].after == 0 => return Err(invalid("a segment of a feed is in no run")),
            // It is in a run that this merge leaves as it is.
            None => self.change(name, |slot| {
                (slot.record, slot.tail_from) = (Some(EntityRecord::default()), NO_PARTS.len() as u32);
            }),
        }
        Ok(())
    }
}

impl TableView {
    /// The records of the run into which these merge. Blocks.
    pub(crate) fn of_runs(runs: TableRuns) -> io::Result<Self> {
        let changes_after = (runs.files[0].after > 0).then_some(0);
        Ok(Self { changes_after, ..RecordTable::open(runs)?.freeze() })
    }
}
