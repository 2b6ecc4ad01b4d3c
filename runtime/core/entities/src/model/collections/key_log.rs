//! Key logs, by which a follower learns that a collection has got a new key below its cursor.
//!
//! A log is a row that covers the keys with one prefix in one collection of an entity. The first follower of those keys creates it, so
//! other collections have none. A turn that adds a *late* key, one that is not above all earlier ones, raises the log's *revision*.
//! A cursor has the revision at which its follower had all rows up to its key.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::vec_map::VecMap;
use synod_wire::{decode, encode_body};

use crate::model::collections::stored_form::{row_key, split_row_key};
use crate::model::turn_failure::Unhandled;
use crate::model::turn_rows::{CursorCheck, KeyRevisions, TurnRows};
use crate::persistence::change::{RowUpdate, ShardChange};
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::{RowOrder, RowSpace, RowSpan};
use crate::persistence::rows::scan::{RowScan, ScannedRows};

/// A log has the late keys of so many revisions. An older cursor counts as having missed one.
const REVISIONS_MAX: usize = 8;

/// It is stored by position.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct KeyLog {
    /// The highest key so far, whose row may be gone.
    highest: Bytes,
    /// It begins at random and wraps, so that the log of a deleted entity differs from the next one.
    revision: u32,
    /// The lowest late key of each of the last revisions, the newest first.
    late: Vec<Bytes>,
}

/// The keys that a follower reads.
pub(super) struct FollowedKeys<'a> {
    pub(super) entity: &'a str,
    pub(super) collection: &'a str,
    pub(super) span: RowSpan,
}

impl FollowedKeys<'_> {
    /// Finds out which cursors at the key `after` are valid. With a `first_revision`, it creates a missing log.
    pub(super) fn check_cursor(
        &self,
        rows: &TurnRows,
        after: Option<&[u8]>,
        first_revision: Option<u32>,
    ) -> Result<CursorCheck, Unhandled> {
        let prefix = shared_prefix(&self.span);
        let name = log_name(&row_key(self.entity, self.collection, prefix));
        let mut log = rows.scan(&RowScan::of_key(&name))?.rows.first().map(|(_, value)| KeyLog::of(value));
        let mut new_log = None;
        if log.is_none()
            && let Some(revision) = first_revision
            && let Some(highest) = self.last_key(rows, &RowSpan::of_prefix(prefix))?
        {
            let created = KeyLog { highest, revision, late: Vec::new() };
            new_log = Some(created.change(name));
            log = Some(created);
        }
        let mut revisions = KeyRevisions::default();
        if let Some(after) = after {
            let passed = self.span.within(&RowSpan { start: Bytes::new(), end: RowSpan::of_key(after).end });
            revisions.has_passed_rows = !passed.is_empty() && self.last_key(rows, &passed)?.is_some();
        }
        // After a delete, a cursor can be above the highest key. The log would then miss the keys between them.
        if let Some(log) = log.filter(|log| after <= Some(&log.highest[..])) {
            revisions.current = Some(log.revision);
            revisions.harmless = log.late.iter().take_while(|late| after < Some(&late[..])).count() as u32;
        }
        Ok(CursorCheck { revisions, new_log })
    }

    fn last_key(&self, rows: &TurnRows, keys: &RowSpan) -> Result<Option<Bytes>, Unhandled> {
        let start = row_key(self.entity, self.collection, &keys.start);
        let end = row_key(self.entity, self.collection, &keys.end);
        Ok(last_row(rows, RowSpan { start, end })?.map(|(row, _)| Bytes::copy_from_slice(key_of(&row))))
    }
}

/// The changes that bring an entity's logs up to date with its turn.
///
/// The search for its logs goes through all sorted runs of the shard. So `may_have_logs` keeps the result for later turns.
pub(crate) fn log_keys(
    entity: &str,
    rows: &TurnRows,
    may_have_logs: &mut Option<bool>,
) -> Result<Vec<ShardChange>, Unhandled> {
    if rows.is_deleted() {
        return key_log_removal(entity, &mut |scan| rows.scan(scan));
    }
    let mut put_rows = rows.changes.iter().filter_map(put_row).peekable();
    if put_rows.peek().is_none() {
        return Ok(Vec::new());
    }
    if may_have_logs.is_none() {
        // This ignores a delete in an earlier turn of the transaction, which may still abort.
        *may_have_logs = Some(rows.had_any(first_log(entity).span)?);
    }
    if *may_have_logs == Some(false) {
        return Ok(Vec::new());
    }
    let cleared = Vec::from_iter(rows.changes.iter().filter_map(cleared_prefix));
    let is_new = |row: &[u8]| -> Result<bool, Unhandled> {
        Ok(cleared.iter().any(|prefix| row.starts_with(prefix)) || !rows.had_any(RowSpan::of_key(row))?)
    };
    let mut changed = VecMap::<Bytes, KeyLog>::new();
    // In ascending order, so the late keys come first, and the lowest of them before all.
    for row in BTreeSet::from_iter(put_rows) {
        for (name, value) in logs_of(rows, row)? {
            let stored = KeyLog::of(&value);
            let key = Bytes::copy_from_slice(key_of(row));
            if key > stored.highest {
                changed.entry(name, || stored).highest = key;
            } else if changed.get(&name).is_none() && is_new(row)? {
                changed.insert(name, stored.with_late(key));
            }
        }
    }
    Ok(changed.iter().map(|(name, log)| log.change(name.clone()).into()).collect())
}

/// The changes that remove the logs of an entity that is deleted or erased.
pub(crate) fn key_log_removal<E>(
    entity: &str,
    scan: &mut dyn FnMut(&RowScan) -> Result<ScannedRows, E>,
) -> Result<Vec<ShardChange>, E> {
    let has_logs = !scan(&first_log(entity))?.rows.is_empty();
    Ok(Vec::from_iter(has_logs.then(|| RowUpdate::Clear(RowSpace::KeyLogs.key_of(entity, &[])).into())))
}

impl KeyLog {
    /// An unreadable one counts as another log, which ends its followers.
    fn of(value: &Bytes) -> Self {
        decode(value, usize::MAX).unwrap_or_default()
    }

    fn with_late(mut self, key: Bytes) -> Self {
        self.revision = self.revision.wrapping_add(1);
        self.late.insert(0, key);
        self.late.truncate(REVISIONS_MAX);
        self
    }

    fn change(&self, name: Bytes) -> RowUpdate {
        RowUpdate::Put { key: name, value: encode_body(self) }
    }
}

/// The longest prefix that all keys of the span have.
fn shared_prefix(span: &RowSpan) -> &[u8] {
    let mut prefixes = (0..=span.start.len()).rev().map(|length| &span.start[..length]);
    prefixes.find(|prefix| RowSpan::of_prefix(prefix).end >= span.end).unwrap_or_default()
}

/// The key of the log for the rows with this prefix.
fn log_name(row_prefix: &[u8]) -> Bytes {
    RowSpace::KeyLogs.key(&[RowSpace::Collections.strip(row_prefix).unwrap_or_default()])
}

fn last_row(rows: &TurnRows, span: RowSpan) -> Result<Option<SortedRow>, Unhandled> {
    Ok(rows.scan(&RowScan { order: RowOrder::Descending, rows_max: 1, ..RowScan::all(span) })?.rows.pop())
}

fn key_of(row: &[u8]) -> &[u8] {
    split_row_key(row).unwrap_or_default().1
}

fn put_row(change: &RowUpdate) -> Option<&[u8]> {
    match change {
        RowUpdate::Put { key, .. } => split_row_key(key).map(|_| &key[..]),
        RowUpdate::Remove(_) | RowUpdate::Clear(_) => None,
    }
}

fn cleared_prefix(change: &RowUpdate) -> Option<&[u8]> {
    match change {
        RowUpdate::Clear(prefix) => Some(prefix),
        RowUpdate::Put { .. } | RowUpdate::Remove(_) => None,
    }
}

fn first_log(entity: &str) -> RowScan {
    RowScan { rows_max: 1, ..RowScan::all(RowSpan::of_prefix(&RowSpace::KeyLogs.key_of(entity, &[]))) }
}

/// The logs that cover a row. Each step goes back to the nearest log, and shortens the prefix that remains possible.
fn logs_of(rows: &TurnRows, row: &[u8]) -> Result<Vec<SortedRow>, Unhandled> {
    let longest = log_name(row);
    let shortest = longest.slice(..longest.len() - key_of(row).len());
    let mut length = longest.len();
    let mut logs = Vec::new();
    while length >= shortest.len() {
        let span = RowSpan { start: shortest.clone(), end: RowSpan::of_key(&longest[..length]).end };
        let Some(log) = last_row(rows, span)? else { break };
        length = log.0.iter().zip(&longest[..length]).take_while(|(one, other)| one == other).count();
        if length == log.0.len() {
            logs.push(log);
            length -= 1;
        }
    }
    Ok(logs)
}
