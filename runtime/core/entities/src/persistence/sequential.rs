//! Reads or writes a whole snapshot of a journal front to back. Memory holds its head, and one record or block of rows.

use std::io::{self, BufRead};

use bytes::Bytes;
use synod_wire::encode_body;

use crate::persistence::framing::{invalid, read_number, write_part};
use crate::persistence::outbox::ReminderNotes;
use crate::persistence::rows::block::{SortedRow, write_blocks};
use crate::persistence::rows::file::RowSection;
use crate::persistence::snapshot::{JournalHead, read_notes, read_start};
use crate::persistence::table::file_layout::magic_of;
use crate::persistence::table::format::TableRow;

/// Minimum size of a written piece, except the last.
const PIECE_BYTES: usize = 128 << 10;

pub(crate) enum JournalEntry<'a> {
    Row { key: &'a [u8], value: &'a [u8] },
    Record(TableRow<'a>),
}

/// Reads all rows, and then all records.
pub(crate) fn read_journal(
    reader: &mut dyn BufRead,
    visit: &mut dyn FnMut(JournalEntry<'_>) -> io::Result<()>,
) -> io::Result<JournalHead> {
    let (start, (history, receipts, outbox)) = read_start(reader)?;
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
    Ok((history, receipts, outbox.restored(read_notes(reader)?)))
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct EntryCounts {
    pub(crate) rows: u64,
    records: u32,
}

impl EntryCounts {
    pub(crate) const fn add(&mut self, entry: &JournalEntry<'_>) {
        match entry {
            JournalEntry::Row { .. } => self.rows += 1,
            JournalEntry::Record(_) => self.records += 1,
        }
    }
}

/// The inverse of [`read_journal`], without I/O.
pub(crate) struct JournalEncoder {
    piece: Vec<u8>,
    /// Those that are not in a block yet, and their memory.
    rows: (Vec<SortedRow>, usize),
    /// The rows that are still to come, and all records.
    counts: EntryCounts,
    notes: ReminderNotes,
}

impl JournalEncoder {
    /// For exactly so many entries.
    pub(crate) fn new(shards: u32, mut head: JournalHead, counts: EntryCounts) -> io::Result<Self> {
        let section = if counts.rows == 0 { RowSection::Absent } else { RowSection::Present };
        let mut piece = magic_of(section).to_vec();
        piece.extend_from_slice(&shards.to_le_bytes());
        write_part(&mut piece, &[&encode_body(&head)])?;
        if counts.rows == 0 {
            piece.extend_from_slice(&counts.records.to_le_bytes());
        }
        Ok(Self { piece, rows: (Vec::new(), 0), counts, notes: head.2.take_notes() })
    }

    /// Gives the next piece, if one is full.
    pub(crate) fn push(&mut self, entry: &JournalEntry<'_>) -> io::Result<Option<Vec<u8>>> {
        match entry {
            JournalEntry::Record(row) => row.write(&mut self.piece)?,
            JournalEntry::Row { key, value } => {
                self.rows.0.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
                self.rows.1 += size_of::<SortedRow>() + key.len() + value.len();
                self.counts.rows -= 1;
                if self.counts.rows == 0 || self.rows.1 >= PIECE_BYTES {
                    write_blocks(&std::mem::take(&mut self.rows).0, &mut self.piece)?;
                }
                if self.counts.rows == 0 {
                    write_part(&mut self.piece, &[])?;
                    self.piece.extend_from_slice(&self.counts.records.to_le_bytes());
                }
            }
        }
        Ok((self.piece.len() >= PIECE_BYTES).then(|| std::mem::take(&mut self.piece)))
    }

    /// Gives the last piece.
    pub(crate) fn finish(mut self) -> io::Result<Vec<u8>> {
        if self.notes != ReminderNotes::default() {
            write_part(&mut self.piece, &[&encode_body(&self.notes)])?;
        }
        Ok(self.piece)
    }
}
