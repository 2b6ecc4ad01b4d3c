//! The snapshot of a journal: magic, number of shards, head, sorted rows if it has any, number of records, the records, and notes on reminders.
//!
//! A run of changes has the same form, with a summary before the notes. Flushes, merges, transfers and backups all write through here.

use std::io::{self, BufRead, Read};
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

use bytes::BytesMut;
use serde::de::DeserializeOwned;
use synod_cluster::Frozen;
use synod_protocols::LogIndex;
use synod_protocols::shard::{OwnershipHistory, Receipts};
use synod_storage::{OlderRuns, RunPieces, RunStream, SnapshotFile};
use synod_wire::{Form, decode, encode, encode_body};

use crate::persistence::feed_segments::split_segment;
use crate::persistence::framing::{invalid, read_part, write_part};
use crate::persistence::outbox::{Outbox, ReminderNotes};
use crate::persistence::rows::block::write_blocks;
use crate::persistence::rows::file::RowSection;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::runs::RowRuns;
use crate::persistence::rows::scan::{RowScan, RowView};
use crate::persistence::salvage::ShardSalvage;
use crate::persistence::table::file_layout::{JournalStart, RunSummary, magic_of};
use crate::persistence::table::format::TableRow;
use crate::persistence::table::runs::TableRuns;
use crate::persistence::table::table_file::TableFile;
use crate::persistence::table::view::{ScanVisitor, TableView};
use crate::persistence::tombstones::SegmentErasures;

/// A piece of a snapshot ends after the record that takes it beyond this size.
const PIECE_BYTES: usize = 128 << 10;
/// The same for one step of counting the records.
const COUNTED_BYTES: usize = 1 << 20;
/// Each piece of records reads up to 32 KiB of each run again. So the pieces of a merge grow with its runs, up to this size.
const MERGED_PIECE_BYTES_MAX: usize = 768 << 10;

pub(crate) type JournalHead = (OwnershipHistory, Receipts, Outbox);

/// A copy of a journal that is written out as a snapshot, piece by piece.
pub(crate) struct FrozenJournal {
    shards: u32,
    table: TableView,
    /// With the keys that are left. `None` once they are written.
    rows: Option<(RowView, RowSpan)>,
    /// `None` once it is written. Until then the records are counted.
    head: Option<JournalHead>,
    count: u64,
    /// The result of the count. The attempts of a transfer share it.
    counted: Arc<OnceLock<u64>>,
    /// Set for a run of changes.
    summary: Option<RunSummary>,
    /// `None` once it is written, which is the end.
    notes: Option<ReminderNotes>,
    /// The last record that was counted or written.
    last: Option<String>,
    piece_bytes: usize,
    copy: Option<Arc<()>>,
    /// If it is set, damage is skipped and noted there. Only for a backup, because a replica must have all.
    pub(crate) salvage: Option<Arc<ShardSalvage>>,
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
        let (count, counted, summary, last) = Default::default();
        let (head, piece_bytes, copy) = (Some(head), PIECE_BYTES, Some(copy));
        Self {
            shards,
            table,
            rows,
            head,
            count,
            counted,
            summary,
            notes,
            last,
            piece_bytes,
            copy,
            salvage: None,
        }
    }

    /// The run into which these merge. Blocks.
    fn of_runs(files: Vec<Arc<TableFile>>) -> io::Result<Self> {
        let runs = TableRuns::new(files, SnapshotFile::sample);
        let (newest, rows) = (runs.newest(), RowView::of_runs(RowRuns::new(runs.row_files(), None)));
        let (shards, head) = (newest.start.shards, decode_value(&newest.read_head()?)?);
        let notes = Some(read_notes(&mut &newest.read_notes()?[..])?);
        let summary = (runs.files[0].after > 0).then(|| runs.summary());
        Ok(Self {
            notes,
            summary,
            piece_bytes: MERGED_PIECE_BYTES_MAX.min(PIECE_BYTES * runs.files.len()),
            ..Self::new(shards, head, TableView::of_runs(runs)?, rows, Arc::default())
        })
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
        self.last = scan(&self.table, self.salvage.as_deref(), self.last.as_deref(), &mut |found| {
            let (name, effect, expiry) = (found.name, found.effect, found.expiry);
            if let Some(at) = split_segment(name) {
                let record = found.record()?;
                let on_fault = |fault| self.salvage.as_ref().map(drop).ok_or(fault);
                let cleared =
                    SegmentErasures::look_up(&self.table, at, &record).cleared_despite(&on_fault)?;
                TableRow { name, effect, expiry, parts: cleared.unwrap_or(record).bytes() }
                    .write(&mut piece)?;
            } else {
                TableRow { name, effect, expiry, parts: &found.parts()? }.write(&mut piece)?;
            }
            self.count = self.count.wrapping_sub(1);
            Ok(if piece.len() < self.piece_bytes {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        })?;
        if self.last.is_some() {
            return Ok(Some(piece));
        }
        if self.count != 0 {
            return Err(invalid("the records differ from their count"));
        }
        if let Some(summary) = &self.summary {
            write_part(&mut piece, &[&encode_body(summary)])?;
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

    /// The same with only these changes, as the run that follows `older`.
    pub(super) fn into_run(mut self, older: Arc<TableRuns>, table: TableView, rows: RowView) -> Frozen {
        (self.table, self.rows) = (table, Some((rows, RowSpan::of_prefix(&[]))));
        let (last, bytes) = (older.newest().meta.index, older.bytes());
        let mut frozen = Frozen::new(move |writer| {
            self.summary = Some(self.table.summary_above(&older)?);
            // A merge that ends from now on closes its old files itself, which takes long.
            drop(older);
            self.into_frozen().write_to(writer)
        });
        frozen.older = Some(OlderRuns { last, bytes });
        frozen
    }

    /// Writes the next part of all that precedes the records.
    fn write_start(&mut self, piece: &mut Vec<u8>) -> io::Result<ControlFlow<()>> {
        let Some((view, rest)) = &mut self.rows else { return Ok(ControlFlow::Break(())) };
        let scan = RowScan { bytes_max: 2 * PIECE_BYTES, ..RowScan::all(rest.clone()) };
        let found = match &self.salvage {
            Some(salvage) => salvage.read_rows(view, &scan),
            None if self.summary.is_some() => view.read_changes(&scan),
            None => view.read(&[], &scan),
        }?;
        let section = match self.summary {
            Some(_) => RowSection::Changes,
            None if self.head.is_none() || !found.rows.is_empty() => RowSection::Present,
            None => RowSection::Absent,
        };
        if let Some(head) = self.head.take() {
            let mut encoded = BytesMut::new();
            encode(&head, Form::Compact, &mut encoded).map_err(io::Error::other)?;
            piece.extend_from_slice(magic_of(section));
            piece.extend_from_slice(&self.shards.to_le_bytes());
            write_part(piece, &[&encoded])?;
        }
        write_blocks(&found.rows, piece)?;
        if let Some((last, _)) = found.rows.last().filter(|_| found.is_full) {
            *rest = rest.clone().after(last, RowOrder::Ascending);
            return Ok(ControlFlow::Continue(()));
        }
        if let Some(summary) = &mut self.summary {
            summary.cleared = view.removed_spans();
        }
        if section != RowSection::Absent {
            write_part(piece, &[])?;
        }
        piece.extend_from_slice(&u32::try_from(self.count).map_err(io::Error::other)?.to_le_bytes());
        self.rows = None;
        Ok(ControlFlow::Break(()))
    }

    fn count_some(&mut self) -> io::Result<ControlFlow<()>> {
        if let Some(&count) = self.counted.get() {
            (self.count, self.last) = (count, None);
            return Ok(ControlFlow::Break(()));
        }
        let mut bytes = 0;
        self.last = scan(&self.table, self.salvage.as_deref(), self.last.as_deref(), &mut |found| {
            (self.count, bytes) = (self.count + 1, bytes + found.bytes_read());
            Ok(if bytes < COUNTED_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        if self.last.is_some() {
            return Ok(ControlFlow::Continue(()));
        }
        self.counted.get_or_init(|| self.count);
        Ok(ControlFlow::Break(()))
    }
}

fn scan(
    table: &TableView,
    salvage: Option<&ShardSalvage>,
    last: Option<&str>,
    visit: ScanVisitor<'_>,
) -> io::Result<Option<String>> {
    match salvage {
        Some(salvage) => salvage.scan_records(table, last, visit),
        None => table.scan("", last, visit),
    }
}

/// Adjacent runs as one, behind the sessions of the newest. With the oldest run, that is a whole snapshot of the released form.
pub(super) fn stream_of(files: &[Arc<TableFile>]) -> Option<RunStream> {
    let (newest, files, counted) = (files.last()?.clone(), files.to_vec(), Arc::<OnceLock<u64>>::default());
    let (after, meta) = (LogIndex(files[0].after), newest.meta.clone());
    let bytes = files.iter().map(|it| it.file.length()).sum();
    let open = move || -> io::Result<RunPieces> {
        let mut sessions = Some(newest.file.sample(0, newest.position as usize)?.to_vec());
        let mut journal =
            FrozenJournal { counted: counted.clone(), ..FrozenJournal::of_runs(files.clone())? };
        Ok(Box::new(move || if sessions.is_some() { Ok(sessions.take()) } else { journal.next_piece() }))
    };
    Some(RunStream { after, meta, bytes, open: Arc::new(open) })
}

/// Reads all that precedes the rows.
pub(super) fn read_start(reader: &mut dyn Read) -> io::Result<(JournalStart, JournalHead)> {
    let (start, mut head) = (JournalStart::read(reader)?, Vec::new());
    if reader.take(start.head_bytes.into()).read_to_end(&mut head)? < start.head_bytes as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok((start, decode_value(&head)?))
}

/// Release dea9174 writes no notes, and stops reading before them.
pub(super) fn read_notes(reader: &mut dyn BufRead) -> io::Result<ReminderNotes> {
    if reader.fill_buf()?.is_empty() {
        return Ok(ReminderNotes::default());
    }
    let mut part = Vec::new();
    read_part(reader, u32::MAX, &mut part)?;
    decode_value(&part[4..])
}

fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    decode(bytes, usize::MAX).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
