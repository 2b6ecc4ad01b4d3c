//! The snapshot of a journal: magic, number of shards, head, sorted rows if it has any, number of records, the records, and notes on reminders.

use std::io::{self, BufRead, Read};
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::BytesMut;
use serde::de::DeserializeOwned;
use synod_protocols::shard::{OwnershipHistory, Receipts};

use crate::services::Frozen;
use crate::services::entities::persistence::erasure::without_erased;
use crate::services::entities::persistence::feed_segments::split_segment;
use crate::services::entities::persistence::framing::{invalid, read_number, read_part, write_part};
use crate::services::entities::persistence::outbox::{Outbox, ReminderNotes};
use crate::services::entities::persistence::rows::block::write_blocks;
use crate::services::entities::persistence::rows::file::RowSection;
use crate::services::entities::persistence::rows::keys::{RowOrder, RowSpan};
use crate::services::entities::persistence::rows::scan::{RowScan, RowView};
use crate::services::entities::persistence::table::format::TableRow;
use crate::services::entities::persistence::table::view::TableView;
use crate::wire::{Form, decode, encode, encode_body};

const MAGIC: &[u8; 8] = b"synoden1";
/// That of a snapshot with rows, which earlier versions refuse.
const MAGIC_WITH_ROWS: &[u8; 8] = b"synoden2";
/// A piece of a snapshot ends after the record that takes it beyond this size.
const PIECE_BYTES: usize = 128 << 10;
/// The same for one step of counting the records.
const COUNTED_BYTES: usize = 1 << 20;

pub(super) type JournalHead = (OwnershipHistory, Receipts, Outbox);

/// A copy of a journal that is written out as a snapshot, piece by piece.
pub(crate) struct FrozenJournal {
    shards: u32,
    table: TableView,
    /// With the keys that are left. `None` once they are written.
    rows: Option<(RowView, RowSpan)>,
    /// `None` once it is written. Until then the records are counted.
    head: Option<JournalHead>,
    count: u64,
    /// `None` once it is written, which is the end.
    notes: Option<ReminderNotes>,
    /// The last record that was counted or written.
    last: Option<String>,
    copy: Option<Arc<()>>,
}

impl FrozenJournal {
    pub(super) fn new(
        shards: u32,
        mut head: JournalHead,
        table: TableView,
        rows: RowView,
        copy: Arc<()>,
    ) -> Self {
        let notes = Some(head.2.take_notes());
        let rows = Some((rows, RowSpan::of_prefix(&[])));
        Self { shards, table, rows, head: Some(head), count: 0, notes, last: None, copy: Some(copy) }
    }

    /// `None` after the last. The first ones may be empty. Blocks if records are on the disk.
    pub(crate) fn next_piece(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut piece = Vec::new();
        if self.head.is_some() && self.count_some()?.is_continue() {
            return Ok(Some(piece));
        }
        if self.write_start(&mut piece)?.is_continue() {
            return Ok(Some(piece));
        }
        let Some(notes) = &self.notes else { return Ok(None) };
        self.last = self.table.scan("", self.last.as_deref(), &mut |found| {
            let (name, expiry) = (found.name, found.expiry);
            if let Some(at) = split_segment(name) {
                let record = found.record()?;
                let cleared = without_erased(&self.table, at, &record);
                TableRow { name, expiry, parts: cleared.unwrap_or(record).bytes() }.write(&mut piece)?;
            } else {
                TableRow { name, expiry, parts: &found.parts()? }.write(&mut piece)?;
            }
            self.count = self.count.wrapping_sub(1);
            Ok(if piece.len() < PIECE_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        if self.last.is_some() {
            return Ok(Some(piece));
        }
        if self.count != 0 {
            return Err(invalid("the records differ from their count"));
        }
        if *notes != ReminderNotes::default() {
            write_part(&mut piece, &[&encode_body(notes)])?;
        }
        (self.notes, self.table, self.copy) = Default::default();
        Ok(Some(piece))
    }

    pub(super) fn into_frozen(mut self) -> Frozen {
        Frozen::new(move |writer| {
            while let Some(piece) = self.next_piece()? {
                writer.write_all(&piece)?;
            }
            writer.flush()
        })
    }

    /// Writes the next part of all that precedes the records.
    fn write_start(&mut self, piece: &mut Vec<u8>) -> io::Result<ControlFlow<()>> {
        let Some((view, rest)) = &mut self.rows else { return Ok(ControlFlow::Break(())) };
        let found = view.read(&[], &RowScan { bytes_max: 2 * PIECE_BYTES, ..RowScan::all(rest.clone()) })?;
        let has_rows = self.head.is_none() || !found.rows.is_empty();
        if let Some(head) = self.head.take() {
            let mut encoded = BytesMut::new();
            encode(&head, Form::Compact, &mut encoded).map_err(io::Error::other)?;
            piece.extend_from_slice(if has_rows { MAGIC_WITH_ROWS } else { MAGIC });
            piece.extend_from_slice(&self.shards.to_le_bytes());
            write_part(piece, &[&encoded])?;
        }
        write_blocks(&found.rows, piece)?;
        if let Some((last, _)) = found.rows.last().filter(|_| found.is_full) {
            *rest = rest.clone().after(last, RowOrder::Ascending);
            return Ok(ControlFlow::Continue(()));
        }
        if has_rows {
            write_part(piece, &[])?;
        }
        piece.extend_from_slice(&u32::try_from(self.count).map_err(io::Error::other)?.to_le_bytes());
        self.rows = None;
        Ok(ControlFlow::Break(()))
    }

    fn count_some(&mut self) -> io::Result<ControlFlow<()>> {
        let mut bytes = 0;
        self.last = self.table.scan("", self.last.as_deref(), &mut |found| {
            (self.count, bytes) = (self.count + 1, bytes + found.bytes_read());
            Ok(if bytes < COUNTED_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(if self.last.is_some() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    }
}

/// Reads all that precedes the rows.
pub(super) fn read_start(reader: &mut dyn Read) -> io::Result<(RowSection, (u32, JournalHead))> {
    Ok((read_magic(reader)?, (read_number(reader)?, read_value(reader)?)))
}

/// The same without decoding the head.
pub(super) fn skip_start(reader: &mut dyn Read) -> io::Result<RowSection> {
    let (section, _shards) = (read_magic(reader)?, read_number(reader)?);
    let length = read_number(reader)?;
    io::copy(&mut reader.take(length.into()), &mut io::sink()).map(|_| section)
}

/// Release dea9174 writes no notes, and stops reading before them.
pub(super) fn read_notes(reader: &mut dyn BufRead) -> io::Result<ReminderNotes> {
    if reader.fill_buf()?.is_empty() { Ok(ReminderNotes::default()) } else { read_value(reader) }
}

fn read_magic(reader: &mut dyn Read) -> io::Result<RowSection> {
    let mut magic = [0; MAGIC.len()];
    reader.read_exact(&mut magic)?;
    match &magic {
        MAGIC => Ok(RowSection::Absent),
        MAGIC_WITH_ROWS => Ok(RowSection::Present),
        _ => Err(invalid("this is no snapshot of entities, or one of a later version")),
    }
}

fn read_value<T: DeserializeOwned>(reader: &mut dyn Read) -> io::Result<T> {
    let mut part = Vec::new();
    read_part(reader, u32::MAX, &mut part)?;
    decode(&part[4..], usize::MAX).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
