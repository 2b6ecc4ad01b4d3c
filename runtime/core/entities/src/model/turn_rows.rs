//! The rows that one turn of an entity reads and writes, without their types.
//!
//! A handler cannot wait. So a read that needs the disk fails the turn, and the host runs it again when memory has the rows.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_wire::error::Cause;

use crate::model::stored_schema::collection_marks::{CollectionMark, CollectionMarks};
use crate::model::turn_failure::Unhandled;
use crate::persistence::change::RowUpdate;
use crate::persistence::journal::Journal;
use crate::persistence::rows::keys::{RowSpace, RowSpan};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::scan::{RowScan, RowView, ScannedRows};

/// Maximum number of scans in a turn, and of the bytes that they give. Cached rows count too, so that tests meet the limits.
pub(crate) const TURN_SCANS_MAX: usize = 1_000;
const TURN_BYTES_MAX: usize = 16 << 20;
/// At so many bytes of changes a handler is stopped. That poisons its mutexes, so one that is less far above its limit fails afterwards.
const WRITTEN_BYTES_MAX: usize = 16 << 20;
/// What each change counts beside its size. A round of 8 MiB counts at least half of it.
const WRITE_BYTES: usize = 48;

/// The rows before a turn.
pub(crate) trait RowSource: Send + Sync {
    /// Scans them below the turn's own changes. `None` if that needs the disk.
    fn scan(&self, own: &RowLayer, scan: &RowScan) -> Option<ScannedRows>;
}

/// The default has no rows before the turn.
#[derive(Default)]
pub(crate) struct TurnRows {
    source: Option<Arc<dyn RowSource>>,
    own: RowLayer,
    /// They follow the turn's actions.
    pub(crate) changes: Vec<RowUpdate>,
    is_deleted: bool,
    /// The size of all rows and actions of the handler, also of those that it has deleted since.
    written_bytes: usize,
    reads: Mutex<TurnReads>,
    pub(crate) followed: Option<Arc<FollowedPage>>,
    /// Those of the shard, and those that the turn adds.
    pub(crate) marks: CollectionMarks,
    pub(crate) new_marks: Vec<CollectionMark>,
}

/// The place of a live read that follows the page which a turn reads.
pub(crate) struct FollowedPage {
    /// The key of the reader's last row. It only narrows the range that the handler selects.
    pub(crate) after: Option<Bytes>,
    /// For a reader without a cursor: it begins with so many of the last rows of that range.
    pub(crate) tail: Option<usize>,
    /// Set if the turn may create a key log.
    pub(crate) first_revision: Option<u32>,
    pub(crate) read: Mutex<PagesRead>,
    pub(crate) check: Mutex<Option<CursorCheck>>,
}

/// What the key log of a followed page says.
pub(crate) struct CursorCheck {
    pub(crate) revisions: KeyRevisions,
    /// The host has to store it before it answers.
    pub(crate) new_log: Option<RowUpdate>,
}

/// The revisions of a key log with which a follower has all rows up to its cursor.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRevisions {
    /// `None` if no log covers the cursor.
    pub(crate) current: Option<u32>,
    /// How many of the last revisions have added only keys above the cursor.
    pub(crate) harmless: u32,
    /// Whether the followed range has rows up to the cursor.
    pub(crate) has_passed_rows: bool,
}

impl KeyRevisions {
    /// Whether a follower whose cursor has this revision may lack a row.
    pub(crate) fn has_missed_row(self, revision: u32) -> bool {
        self.has_passed_rows && self.current.is_none_or(|it| it.wrapping_sub(revision) > self.harmless)
    }
}

/// The pages that a followed turn has read so far.
#[derive(Default, Serialize, Deserialize)]
pub(crate) enum PagesRead {
    #[default]
    None,
    Ascending {
        last: Option<Bytes>,
    },
    /// No page, but rows one by one.
    Unpaged,
    /// Several, or a descending one.
    Other,
    /// The first page of a follower with a tail. Without rows, `last` is the row before the tail.
    Tail {
        last: Option<Bytes>,
    },
}

/// Why a turn fails, and the reason that its host logs.
pub(crate) type RowFault = (Unhandled, Option<String>);

#[derive(Default)]
struct TurnReads {
    scans: usize,
    bytes: usize,
    /// The keys of rows with a field or variant that this version does not know, each with its stored value.
    partly_read: BTreeMap<Bytes, Bytes>,
    fault: Option<RowFault>,
}

impl RowSource for RowView {
    fn scan(&self, own: &RowLayer, scan: &RowScan) -> Option<ScannedRows> {
        self.read(&[own], scan).ok()
    }
}

impl TurnRows {
    /// `assumed` are earlier changes that `source` lacks.
    pub(crate) fn new(source: Arc<dyn RowSource>, assumed: RowLayer) -> Self {
        Self { source: Some(source), own: assumed, ..Self::default() }
    }

    /// For a journal that is in memory, and has all earlier turns.
    pub(crate) fn of_journal(journal: &Journal) -> Self {
        let rows = Self::new(Arc::new(journal.row_view().clone()), RowLayer::default());
        Self { marks: CollectionMarks::stored_in(journal), ..rows }
    }

    pub(crate) const fn is_deleted(&self) -> bool {
        self.is_deleted
    }

    /// Whether there were such rows before the turn.
    pub(crate) fn had_any(&self, span: RowSpan) -> Result<bool, Unhandled> {
        let Some(source) = &self.source else { return Ok(false) };
        let found = source.scan(&RowLayer::default(), &RowScan { rows_max: 1, ..RowScan::all(span) });
        Ok(!found.ok_or(Unhandled::Paged)?.rows.is_empty())
    }

    /// Sees the turn's own changes.
    pub(crate) fn scan(&self, scan: &RowScan) -> Result<ScannedRows, Unhandled> {
        let is_cleared = self.is_deleted && RowSpace::Collections.strip(&scan.span.start).is_some();
        match self.source.as_ref().filter(|_| !is_cleared) {
            Some(source) => source.scan(&self.own, scan).ok_or(Unhandled::Paged),
            None => Ok(scan.in_layers(&[&self.own])),
        }
    }

    /// The same for a handler, within its limits.
    pub(crate) fn read(&self, scan: &RowScan) -> Result<ScannedRows, RowFault> {
        self.read_by(&mut || self.scan(scan))
    }

    /// The same for several scans that count as one.
    pub(crate) fn read_by(
        &self,
        scan: &mut dyn FnMut() -> Result<ScannedRows, Unhandled>,
    ) -> Result<ScannedRows, RowFault> {
        let mut reads = self.reads.lock();
        reads.fault.clone().map_or(Ok(()), Err)?;
        let found = scan().map_err(|why| (why, None))?;
        reads.scans += 1;
        reads.bytes += found.rows.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        if reads.scans > TURN_SCANS_MAX || reads.bytes > TURN_BYTES_MAX {
            let reason = format!(
                "it reads collections more than {TURN_SCANS_MAX} times, or more than {TURN_BYTES_MAX} bytes of them: read a page in each message"
            );
            return Err((Cause::TooLarge.into(), Some(reason)));
        }
        Ok(found)
    }

    pub(crate) fn write(&mut self, change: RowUpdate) {
        self.own.apply(&change);
        self.changes.push(change);
    }

    /// The same for a handler, within its limit.
    pub(crate) fn write_counted(&mut self, change: RowUpdate) {
        self.count_write(change.size());
        self.write(change);
    }

    /// Above the limit, fails the turn and leaves its handler without a panic message.
    pub(crate) fn count_write(&mut self, size: usize) {
        self.written_bytes += WRITE_BYTES + size;
        if self.written_bytes <= WRITTEN_BYTES_MAX {
            return;
        }
        let reason =
            "its events, rows, sends and reminders are far above the limit: divide them among messages";
        self.fail((Cause::TooLarge.into(), Some(reason.to_owned())));
        if !std::thread::panicking() {
            resume_unwind(Box::new("a message changes too much"));
        }
    }

    /// The turn has read a row with a field or variant that it does not know, and must not lose.
    pub(crate) fn note_unknown(&self, key: Bytes, stored: Bytes) {
        self.reads.lock().partly_read.insert(key, stored);
    }

    /// The stored value of such a row.
    pub(crate) fn partly_read(&mut self, key: &Bytes) -> Option<&Bytes> {
        self.reads.get_mut().partly_read.get(key)
    }

    /// The turn reads rows one by one. Without a page too, a follower would get them again and again.
    pub(crate) fn note_unpaged(&self) {
        if let Some(mut read) =
            self.followed.as_ref().map(|it| it.read.lock()).filter(|it| matches!(**it, PagesRead::None))
        {
            *read = PagesRead::Unpaged;
        }
    }

    /// The entity is deleted. That action removes its rows.
    pub(crate) fn delete(&mut self, entity: &str) {
        self.is_deleted = true;
        self.changes.clear();
        // A mark goes only with rows, which wait until all hosts can keep both.
        self.new_marks.clear();
        self.reads.get_mut().partly_read.clear();
        if !self.own.is_empty() {
            self.own.remove(RowSpan::of_collections(entity));
        }
    }

    /// The turn fails with its first fault, whatever its handler does afterwards.
    pub(crate) fn fail(&self, fault: RowFault) {
        self.reads.lock().fault.get_or_insert(fault);
    }

    pub(crate) fn take_fault(&mut self) -> Option<RowFault> {
        self.reads.get_mut().fault.take()
    }
}
