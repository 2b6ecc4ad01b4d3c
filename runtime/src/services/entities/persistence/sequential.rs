//! Reads a whole snapshot of a journal front to back. Memory holds its head, and one record or block of rows.

use std::io::{self, BufRead};

use crate::services::entities::persistence::framing::{invalid, read_number};
use crate::services::entities::persistence::outbox::Outbox;
use crate::services::entities::persistence::rows::file::RowSection;
use crate::services::entities::persistence::snapshot::{read_notes, read_start};
use crate::services::entities::persistence::table::format::TableRow;

pub(crate) enum JournalEntry<'a> {
    Row { key: &'a [u8], value: &'a [u8] },
    Record(TableRow<'a>),
}

/// Visits all rows, and then all records.
pub(crate) fn read_journal(
    reader: &mut dyn BufRead,
    visit: &mut dyn FnMut(JournalEntry<'_>) -> io::Result<()>,
) -> io::Result<Outbox> {
    let (start, (_, _, outbox)) = read_start(reader)?;
    if start.section == RowSection::Changes {
        return Err(invalid("a run is missing"));
    }
    while let Some(block) = start.section.next_block(reader)? {
        for (key, value) in &block.rows {
            visit(JournalEntry::Row { key, value })?;
        }
    }
    let count = read_number(reader)?;
    TableRow::read_each(reader, count, &mut |row, _| visit(JournalEntry::Record(row)))?;
    Ok(outbox.restored(read_notes(reader)?))
}
